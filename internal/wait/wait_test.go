package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAPauseEndsWithItsTimeOrWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if !Sleep(ctx, time.Minute) || time.Since(began) != time.Minute {
			t.Errorf("it took %s", time.Since(began))
		}
		if Sleep(ctx, 2*time.Hour) || time.Since(began) != time.Hour {
			t.Errorf("it went on for %s", time.Since(began))
		}
		for range 100 {
			if Sleep(ctx, 0) || Sleep(ctx, -time.Second) {
				t.Fatal("who has no more time goes on, since the pause was short")
			}
		}
	})
}

func TestSeveralWakesEndOnePause(t *testing.T) {
	bell := make(chan struct{}, 1)
	Wake(bell)
	Wake(bell)
	<-bell
	if len(bell) > 0 {
		t.Error("twice")
	}
}
