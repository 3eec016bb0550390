package httprange

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A slowServer answers each request with one byte after each of its pauses.
type slowServer struct {
	pauses []time.Duration
	asked  string // the Range header of the last request
}

func (s *slowServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.asked = r.Header.Get("Range")
	body, w := io.Pipe()
	go func() {
		for _, pause := range s.pauses {
			select {
			case <-time.After(pause):
			case <-r.Context().Done():
				w.CloseWithError(r.Context().Err())
				return
			}
			if _, err := w.Write([]byte("x")); err != nil {
				return // the client has closed the body
			}
		}
		w.Close()
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
}

func get(t *testing.T, s *slowServer, from, n int64) (string, error) {
	c := Client{HTTP: &http.Client{Transport: s}, Stall: time.Minute}
	response, err := c.Get(t.Context(), "http://example.invalid/file", from, n)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestOnlyAPauseLongerThanTheLimitEndsARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const short, long = 59 * time.Second, 61 * time.Second
		slow := &slowServer{pauses: []time.Duration{short, short, short}}
		if body, err := get(t, slow, 0, 0); body != "xxx" || err != nil {
			t.Errorf("a slow server gives %q and %v", body, err)
		}
		body, err := get(t, &slowServer{pauses: []time.Duration{short, long}}, 0, 0)
		if body != "x" || err == nil || !strings.Contains(err.Error(), "no data received for 1m0s") {
			t.Errorf("a stalled server gives %q and %v", body, err)
		}
	})
}

func TestRangesAreRequestedWithTheirLastByte(t *testing.T) {
	for _, c := range []struct {
		from, n int64
		want    string
	}{{0, 0, ""}, {5, 0, "bytes=5-"}, {0, 1, "bytes=0-0"}, {5, 10, "bytes=5-14"}} {
		var s slowServer
		if _, err := get(t, &s, c.from, c.n); err != nil || s.asked != c.want {
			t.Errorf("%d bytes from %d are requested as %q (%v), want %q", c.n, c.from, s.asked, err, c.want)
		}
	}
}

func TestARequestThatCannotSucceedIsFinal(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/loop", http.RedirectHandler("/loop", http.StatusFound))
	mux.HandleFunc("/broken", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	plain, strict := httptest.NewServer(mux), httptest.NewUnstartedServer(mux)
	defer plain.Close()
	strict.TLS = &tls.Config{MinVersion: tls.VersionTLS13}
	strict.StartTLS()
	defer strict.Close()
	outdated := strict.Client()
	outdated.Transport.(*http.Transport).TLSClientConfig.MaxVersion = tls.VersionTLS12
	for address, isTransient := range map[string]bool{
		plain.URL + "/broken": true,
		plain.URL + "/loop":   false,
		strict.URL:            false,
		"http:///file":        false,
		"file":                false,
	} {
		_, err := Client{HTTP: outdated}.Get(t.Context(), address, 0, 0)
		if err == nil || retry.IsTransient(err) != isTransient {
			t.Errorf("%s: got %v, want transient: %v", address, err, isTransient)
		}
	}
}
