package webhook_test

import (
	"bufio"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
)

const most = 25 << 20

// zeros are a body that costs its sender no memory.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestABodyOfTheLargestSizeIsHashedAndNotKept(t *testing.T) {
	s := listen(t, webhook.Config{Provider: "github"})
	mac := hmac.New(sha256.New, []byte(published))
	io.CopyN(mac, zeros{}, most) //nolint:errcheck // a hash's never fails
	proof := "X-Hub-Signature-256: sha256=" + hex.EncodeToString(mac.Sum(nil))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if status, _, text := s.request(http.MethodPost, io.LimitReader(zeros{}, most), proof, "X-GitHub-Event: push"); status != http.StatusAccepted {
		t.Errorf("%d %s", status, text)
	}
	runtime.ReadMemStats(&after)
	if kept := after.TotalAlloc - before.TotalAlloc; kept > most/5 {
		t.Errorf("%d bytes were allocated for %d that came", kept, most)
	}
	s.counted(webhook.ResultPush)
}

func TestALargerBodyIsRefused(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		// The server may cut the sender off in the middle, so the sender's own error is no failure.
		connection, answer := s.raw("Transfer-Encoding: chunked", provider.proof, provider.event)
		go func() {
			chunk := fmt.Sprintf("%x\r\n%s\r\n", 1<<20, strings.Repeat("x", 1<<20))
			for range 30 {
				if _, err := io.WriteString(connection, chunk); err != nil {
					return
				}
			}
		}()
		if status := answer(); status != http.StatusRequestEntityTooLarge {
			t.Errorf("%s: %d", provider.provider, status)
		}
		s.polled(false)
		s.counted(webhook.ReasonTooLarge)
	}
}

func TestABodyThatIsAnnouncedToBeLargerIsNotRead(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		_, answer := s.raw("Content-Length: "+strconv.Itoa(most+1), provider.proof, provider.event)
		if status := answer(); status != http.StatusRequestEntityTooLarge { // nothing of it was sent
			t.Errorf("%s: %d", provider.provider, status)
		}
		s.counted(webhook.ReasonTooLarge)
	}
}

func TestTheBodyOfAnUnsignedRequestIsNotRead(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		_, answer := s.raw("Content-Length: 1000", provider.event)
		if status := answer(); status != http.StatusUnauthorized {
			t.Errorf("%s: %d", provider.provider, status)
		}
		s.counted(webhook.ReasonBadSignature)
	}
}

func TestAnIncompleteBodyCausesNoPoll(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		connection, answer := s.raw("Content-Length: 1000", provider.proof, provider.event)
		io.WriteString(connection, publishedPayload) //nolint:errcheck // the answer tells
		connection.(*net.TCPConn).CloseWrite()       //nolint:errcheck // the same
		if status := answer(); status != http.StatusBadRequest {
			t.Errorf("%s: %d", provider.provider, status)
		}
		s.polled(false)
		s.counted(webhook.ReasonBadBody)
	}
}

func TestAFloodOfHeadersIsCutOff(t *testing.T) {
	for _, flood := range []string{
		strings.Repeat("X-Flood: "+strings.Repeat("x", 100)+"\r\n", 300),
		"X-Flood: " + strings.Repeat("x", 30_000) + "\r\n",
	} {
		s := listen(t, webhook.Config{Provider: "plain"})
		_, answer := s.raw(flood+"Content-Length: 0", all[3].proof)
		if status := answer(); status != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("%d", status)
		}
		s.polled(false)
		s.counted()
	}
}

// raw opens a connection and sends the header of a request. The returned func reads the status of the response.
func (s *site) raw(headers ...string) (net.Conn, func() int) {
	s.t.Helper()
	connection, err := net.Dial("tcp", strings.TrimPrefix(s.url, "http://"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { connection.Close() })          //nolint:errcheck // the test is over
	connection.SetDeadline(time.Now().Add(time.Minute)) //nolint:errcheck // so that a server that does not answer is found
	fmt.Fprintf(connection, "POST / HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", strings.Join(headers, "\r\n"))
	return connection, func() int {
		answer, err := http.ReadResponse(bufio.NewReader(connection), nil)
		if err != nil {
			s.t.Fatal(err)
		}
		defer answer.Body.Close() //nolint:errcheck // it is short
		io.ReadAll(answer.Body)   //nolint:errcheck // the status is what counts
		connection.Close()        //nolint:errcheck // only now: what is closed unread is reset
		return answer.StatusCode
	}
}

func TestOfAThousandRequestsAtOnceEachIsAnsweredAndFewAreRead(t *testing.T) {
	s := listen(t, webhook.Config{Provider: "github"})
	s.client.Transport = &http.Transport{MaxConnsPerHost: 20}
	var mutex sync.Mutex
	statuses := map[int]int{}
	var senders sync.WaitGroup
	for sender := range 20 {
		senders.Go(func() {
			for i := range 50 {
				proof := all[0].proof
				if (sender+i)%2 == 0 {
					proof = "X-Hub-Signature-256: sha256=" + sign("wrong", publishedPayload)
				}
				status, header, _ := s.request(http.MethodPost, strings.NewReader(publishedPayload), proof, all[0].event)
				after, _ := strconv.Atoi(header.Get("Retry-After"))
				if (status == http.StatusTooManyRequests) != (after > 0) {
					t.Errorf("%d with Retry-After %q", status, header.Get("Retry-After"))
				}
				mutex.Lock()
				statuses[status]++
				mutex.Unlock()
			}
		})
	}
	senders.Wait()
	if statuses[202]+statuses[401]+statuses[429] != 1000 || statuses[429] == 0 || statuses[202] == 0 {
		t.Errorf("answered %v", statuses)
	}
	s.polled(true)
}
