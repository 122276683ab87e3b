package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// newServer returns work that hangs until repair is called, and the number of its starts.
func newServer(t *testing.T) (work func() (int, error), starts *atomic.Int32, repair context.CancelFunc) {
	t.Helper()
	repaired, repair := context.WithCancel(context.Background())
	t.Cleanup(func() {
		repair()
		synctest.Wait()
		// This drops the calls, whose channels must not leave the bubble.
		if err := awaitAbandoned(context.Background(), "", 0); err != nil {
			t.Error(err)
		}
	})
	starts = new(atomic.Int32)
	return func() (int, error) {
		starts.Add(1)
		<-repaired.Done()
		return 1, nil
	}, starts, repair
}

func TestWatch_AbandonsWorkThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work, starts, repair := newServer(t)
		began := time.Now()
		for range 10 {
			if _, err := WatchCall(t.Context(), "/share", ResponseTimeout, work); !errors.Is(err, ErrHung) {
				t.Fatalf("WatchCall() = %v, want ErrHung", err)
			}
		}
		if starts.Load() != 1 || time.Since(began) != ResponseTimeout {
			t.Errorf("ten attempts have started %d calls in %s, want one in one timeout", starts.Load(), time.Since(began))
		}
		if _, err := WatchCall(t.Context(), "/other", ResponseTimeout, func() (int, error) { return 0, nil }); err != nil {
			t.Errorf("another directory fails too: %v", err)
		}
		repair()
		synctest.Wait()
		if result, err := WatchCall(t.Context(), "/share", ResponseTimeout, work); result != 1 || err != nil {
			t.Errorf("after the repair, WatchCall() = %d, %v", result, err)
		}
	})
}

func TestWatch_WaitsForAShareThatWakesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work, _, repair := newServer(t)
		time.AfterFunc(ResponseTimeout/2, repair)
		if _, err := WatchCall(t.Context(), "/share", time.Second, work); !errors.Is(err, ErrHung) {
			t.Fatalf("with a short timeout, WatchCall() = %v, want ErrHung", err)
		}
		if _, err := WatchCall(t.Context(), "/share", ResponseTimeout, work); err != nil {
			t.Errorf("with the normal timeout, WatchCall() = %v", err)
		}
	})
}

func TestWatch_WaitsForWorkThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Watch(t.Context(), "/share", ResponseTimeout, func(_ context.Context, extend func(time.Duration)) (int, error) {
			for range 10 {
				extend(stallTimeout)
				time.Sleep(stallTimeout - time.Second)
			}
			return 0, nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestWatch_EndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work, _, _ := newServer(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := WatchCall(ctx, "/share", time.Hour, work); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > time.Second+cancelTimeout {
			t.Errorf("WatchCall() = %v after %s", err, time.Since(began))
		}
	})
}

func TestShare_KeepsAFileOfSeveralChunks(t *testing.T) {
	share := Share{Directory{Path: t.TempDir()}}
	for _, size := range []int{0, chunkBytes, 2*chunkBytes + 1} {
		data := bytes.Repeat([]byte("abc"), size)[:size]
		if err := share.Put(t.Context(), "a_file", newSource(t, data)); err != nil {
			t.Fatal(err)
		}
		file, err := share.Open(t.Context(), "a_file")
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(file)
		if err = errors.Join(err, file.Close()); err != nil || !bytes.Equal(got, data) {
			t.Errorf("read %d of %d bytes: %v", len(got), size, err)
		}
	}
}
