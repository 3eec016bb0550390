package web

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/dlnode/dlnode/internal/net/secret"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testPage = `<!doctype html><style>p{}</style><script type="module">start()</script>`

// serve starts a server that ends with the test. Without a secret, it is insecure.
func serve(t *testing.T, cfg Config) *Server {
	t.Helper()
	if cfg.Address == "" {
		cfg.Address = "127.0.0.1:0"
	}
	if cfg.Source == nil {
		cfg.Source = newPlay(1)
	}
	cfg.Page, cfg.Insecure = []byte(testPage), len(cfg.Secrets) == 0
	s, err := Serve(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// call sends a request with some headers, given as "Name: value".
func call(t *testing.T, c *http.Client, method, url string, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
		if name == "Host" {
			r.Host = value
		}
	}
	answer, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// newClient returns a client whose connections end with the test.
func newClient(t *testing.T, trusted *tls.Config) *http.Client {
	transport := &http.Transport{TLSClientConfig: trusted}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func TestThePageMayOnlyRunItself(t *testing.T) {
	s := serve(t, Config{})
	answer := call(t, newClient(t, nil), "GET", s.URL("")+"/")
	body, err := io.ReadAll(answer.Body)
	if err != nil || string(body) != testPage {
		t.Fatalf("%s, %v", body, err)
	}
	policy := answer.Header.Get("Content-Security-Policy")
	for _, want := range []string{ // printf %s 'start()' | openssl dgst -sha256 -binary | base64
		"default-src 'none'", "script-src 'sha256-DIm7WJS6ZKDYe5qFLPy+h4JFI9Bol5QmYC57mt3Fb00='", "style-src 'sha256-gG2yISYereRMiG2lMXrbiUgi0Ubw9p7QCeWcroOvy9Y='", "frame-ancestors 'none'",
	} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy is %s, without %s", policy, want)
		}
	}
	for _, name := range []string{"X-Content-Type-Options", "X-Frame-Options", "Referrer-Policy"} {
		if answer.Header.Get(name) == "" {
			t.Errorf("the header %s is missing", name)
		}
	}
}

// A browser reports an error in its console unless the body simply ends.
func TestAKilledNodeLooksLikeTheEndOfTheStream(t *testing.T) {
	s := serve(t, Config{})
	answer := call(t, newClient(t, nil), "GET", s.URL("")+"/api/stream")
	lines := bufio.NewReader(answer.Body)
	if _, err := lines.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	if answer.TransferEncoding != nil || answer.ContentLength >= 0 {
		t.Errorf("the stream has the encoding %v and the length %d", answer.TransferEncoding, answer.ContentLength)
	}
	if err := s.http.Close(); err != nil { // connections break without a farewell
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, lines); err != nil {
		t.Errorf("the stream ends with an error: %v", err)
	}
}

func TestWhoMayReadAnInsecurePage(t *testing.T) {
	s := serve(t, Config{Name: "node.example", Metrics: http.NotFoundHandler()})
	_, port, _ := net.SplitHostPort(s.Addr())
	c := newClient(t, nil)
	for _, tt := range []struct {
		name, method, path string
		headers            []string
		want               int
	}{
		{"a program", "GET", "/api/stream", nil, 200},
		{"the page itself", "GET", "/api/stream", []string{"Origin: http://" + s.Addr()}, 200},
		{"the page of another node", "GET", "/api/stream", []string{"Origin: http://127.0.0.1:1"}, 200},
		{"that page by its other name", "GET", "/api/stream", []string{"Origin: http://localhost:1"}, 200},
		{"another server of this machine", "GET", "/api/stream", []string{"Origin: http://127.0.0.1:2"}, 403},
		{"a web site", "GET", "/api/stream", []string{"Origin: https://example.com"}, 403},
		{"a local file", "GET", "/api/stream", []string{"Origin: null"}, 403},
		{"a web site asks first", "OPTIONS", "/api/stream", []string{"Origin: https://example.com"}, 403},
		{"a web site reads metrics", "GET", "/metrics", []string{"Origin: https://example.com"}, 403},
		{"the name localhost", "GET", "/", []string{"Host: localhost:" + port}, 200},
		{"the advertised name", "GET", "/", []string{"Host: node.example"}, 200},
		{"a name that was made to lead here", "GET", "/", []string{"Host: example.com:" + port}, 421},
		{"the address of another machine", "GET", "/api/stream", []string{"Host: 192.0.2.1"}, 421},
		{"a health check by any name", "GET", "/healthz", []string{"Host: example.com"}, 200},
		{"a change", "POST", "/api/stream", nil, 405},
		{"no such page", "GET", "/etc/passwd", nil, 404},
	} {
		t.Run(tt.name, func(t *testing.T) {
			answer := call(t, c, tt.method, s.URL("")+tt.path, tt.headers...)
			if answer.StatusCode != tt.want {
				t.Errorf("status %d, want %d", answer.StatusCode, tt.want)
			}
			if got := answer.Header.Get("Access-Control-Allow-Origin"); got != "" && tt.want != 200 {
				t.Errorf("a browser lets %s read the rejection", got)
			}
		})
	}
}

func TestOtherMachinesNeedATokenAndGetTLS(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	s := serve(t, Config{Address: "0.0.0.0:0", Secrets: [][]byte{secret, []byte("the secret that it had before")}})
	_, port, _ := net.SplitHostPort(s.Addr())
	pem, err := Authority(secret)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(pem)
	c := newClient(t, &tls.Config{RootCAs: trusted})
	for _, tt := range []struct {
		name, method, path string
		headers            []string
		want               int
	}{
		{"the page has no data", "GET", "/", nil, 200},
		{"no token", "GET", "/api/stream", nil, 401},
		{"a wrong token", "GET", "/api/stream", []string{"Authorization: Bearer " + Token([]byte("x"))}, 401},
		{"the secret itself", "GET", "/api/stream", []string{"Authorization: Bearer " + string(secret)}, 401},
		{"the token", "GET", "/api/stream", []string{"Authorization: Bearer " + Token(secret)}, 200},
		{"that of the secret before", "GET", "/api/stream", []string{"Authorization: Bearer " + Token([]byte("the secret that it had before"))}, 200},
		{"the page of a dead node asks first", "OPTIONS", "/api/stream", []string{"Origin: https://192.0.2.7:7001"}, 204},
		{"then it has the token", "GET", "/api/stream", []string{"Origin: https://192.0.2.7:7001", "Authorization: Bearer " + Token(secret)}, 200},
		{"a health check", "GET", "/readyz", nil, 200},
	} {
		t.Run(tt.name, func(t *testing.T) {
			answer := call(t, c, tt.method, "https://127.0.0.1:"+port+tt.path, tt.headers...)
			if answer.StatusCode != tt.want {
				t.Errorf("status %d, want %d", answer.StatusCode, tt.want)
			}
		})
	}
}

func TestALinkOpensOnlyThePagesOfItsCluster(t *testing.T) {
	key := secret.New()
	s := serve(t, Config{Secrets: [][]byte{key}, Advertised: "node.example:3", Metrics: http.NotFoundHandler()})
	bearer := func(page string) string {
		link, err := Link(page, key)
		if err != nil {
			t.Fatal(err)
		}
		return "Authorization: Bearer " + strings.TrimPrefix(link, page+"/#token=")
	}
	const peer, earlier = "http://127.0.0.1:1", "http://127.0.0.1:2" // the source knows only the first
	c := newClient(t, nil)
	for _, tt := range []struct {
		name, path string
		headers    []string
		want       int
	}{
		{"no token", "/api/stream", nil, 401},
		{"a scraper without a token", "/metrics", nil, 401},
		{"the token for programs", "/api/stream", []string{"Authorization: Bearer " + Token(key)}, 200},
		{"its link", "/api/stream", []string{bearer(s.URL(""))}, 200},
		{"its advertised link", "/api/stream", []string{bearer(s.URL("node.example:3"))}, 200},
		{"the tab of another node", "/api/stream", []string{bearer(peer), "Origin: " + peer}, 200},
		{"the link of an earlier run", "/api/stream", []string{bearer(earlier)}, 401},
		{"the tab of an earlier run", "/api/stream", []string{bearer(earlier), "Origin: " + earlier}, 401},
	} {
		if answer := call(t, c, "GET", s.URL("")+tt.path, tt.headers...); answer.StatusCode != tt.want {
			t.Errorf("%s: status %d, want %d", tt.name, answer.StatusCode, tt.want)
		}
	}
}

func TestAPageNeedsASecretUnlessItIsInsecure(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "0.0.0.0:0"} {
		if _, err := Serve(Config{Address: addr, Source: newPlay(1)}); !errors.Is(err, ErrNoSecret) {
			t.Errorf("%s: error %v, want %v", addr, err, ErrNoSecret)
		}
	}
	serve(t, Config{Address: "0.0.0.0:0", Insecure: true})
}

func TestHealthIsThatOfTheNode(t *testing.T) {
	s := serve(t, Config{Live: func() bool { return true }, Ready: func() bool { return false }})
	c := newClient(t, nil)
	if live, ready := call(t, c, "GET", s.URL("")+"/healthz"), call(t, c, "GET", s.URL("")+"/readyz"); live.StatusCode != 200 || ready.StatusCode != 503 {
		t.Errorf("live %d, ready %d", live.StatusCode, ready.StatusCode)
	}
}

// pipes is a listener without sockets, for fake time.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	c, ok := <-p
	if !ok {
		return nil, os.ErrClosed
	}
	return c, nil
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func TestWhoStopsReadingIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := make(pipes)
		s, err := serveOn(l, Config{Insecure: true, Source: newPlay(1)})
		if err != nil {
			t.Fatal(err)
		}
		client, server := net.Pipe()
		l <- server
		if _, err := io.WriteString(client, "GET /api/stream HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := http.ReadResponse(bufio.NewReaderSize(client, 16), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * writeTimeout)
		synctest.Wait()
		s.feed.mu.Lock()
		if s.feed.readers != 0 {
			t.Error("a reader that takes nothing is still there")
		}
		s.feed.mu.Unlock()
		client.Close()
		if err := s.Close(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
