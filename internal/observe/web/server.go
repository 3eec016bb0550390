package web

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/sys/panics"
)

// Config configures a Server.
type Config struct {
	Address string // host:port to listen on
	Page    []byte // HTML document that reads the stream
	Source  Source

	Live, Ready func() bool  // for /healthz and /readyz; nil means always true
	Metrics     http.Handler // for /metrics; optional

	// Secrets holds the secrets from which tokens are derived: the first is the current one, and the others are also
	// accepted. A server without a secret must be Insecure, and anyone can then read it.
	Secrets  [][]byte
	Insecure bool

	// Certificate returns the certificate for remote clients. If it is nil, a certificate is derived from the secret.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)

	Name       string // host name under which other machines reach this one; "" if they use its IP address
	Advertised string // host:port at which clients reach Address; "" if they use Address
	Log        *slog.Logger
}

// ErrNoSecret means that clients could read the page without a token.
var ErrNoSecret = errors.New("anyone who can reach this address could view the run's data")

// Server serves a page until Close.
type Server struct {
	cfg    Config
	guard  *guard
	feed   *feed
	gate   *gate.Gate
	http   *http.Server
	addr   string
	scheme string
	stop   context.CancelFunc
	work   sync.WaitGroup
}

// Limits per client.
const (
	headerTimeout = 5 * time.Second // for the TLS handshake and the request header
	idleTimeout   = 30 * time.Second
	writeTimeout  = 10 * time.Second // for one line; a slower client is dropped
	maxHeader     = 8 << 10          // bytes
)

// Serve starts serving a page in the background.
func Serve(cfg Config) (*Server, error) {
	l, err := net.Listen("tcp", cfg.Address)
	if err != nil {
		return nil, err
	}
	return serveOn(l, cfg)
}

// serveOn is Serve on a listener, which it closes.
func serveOn(l net.Listener, cfg Config) (_ *Server, err error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	s := &Server{
		cfg: cfg, feed: newFeed(cfg.Source, cfg.Log),
		gate: gate.NewGate(), addr: l.Addr().String(), scheme: "http",
	}
	s.guard = &guard{name: cfg.Name, secrets: cfg.Secrets, source: cfg.Source}
	for _, addr := range []string{s.addr, cfg.Advertised} {
		if _, port, err := net.SplitHostPort(addr); err == nil {
			s.guard.ports = append(s.guard.ports, port)
		}
	}
	if l, err = s.protect(s.gate.Listener(l)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	s.start(l)
	return s, nil
}

// protect requires a secret and, on an address that other machines reach, TLS.
func (s *Server) protect(l net.Listener) (net.Listener, error) {
	at, isTCP := l.Addr().(*net.TCPAddr)
	switch {
	case len(s.cfg.Secrets) == 0 && !s.cfg.Insecure:
		return l, ErrNoSecret
	case len(s.cfg.Secrets) == 0, isTCP && at.IP.IsLoopback():
		return l, nil
	}
	if err := secret.CheckStrong("the page on "+s.cfg.Address, s.cfg.Secrets); err != nil && !s.cfg.Insecure {
		return l, err
	}
	get := s.cfg.Certificate
	if get == nil {
		a, err := newAuthority(s.cfg.Secrets[0])
		if err != nil {
			return l, fmt.Errorf("creating a certificate: %w", err)
		}
		get = func(h *tls.ClientHelloInfo) (*tls.Certificate, error) { return a.issue(s.nameFor(h), time.Now()) }
	}
	s.scheme = "https"
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: get}), nil
}

// nameFor returns the name or address under which a client knows this server. No other name is put into a certificate, since browsers may
// trust it.
func (s *Server) nameFor(h *tls.ClientHelloInfo) string {
	if h.ServerName != "" && (h.ServerName == s.cfg.Name || isLoopback(h.ServerName)) {
		return h.ServerName
	}
	at, err := netip.ParseAddrPort(h.Conn.LocalAddr().String())
	if err != nil {
		return "localhost"
	}
	return at.Addr().Unmap().WithZone("").String()
}

// start starts serving.
func (s *Server) start(l net.Listener) {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.http = &http.Server{
		Handler: s.routes(), ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug), ConnContext: withConn,
	}
	s.work.Go(func() {
		defer panics.Log(s.cfg.Log, "the live page")
		s.feed.run(ctx)
	})
	s.work.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.cfg.Log.Error("the live page is no longer served", "addr", s.addr, "error", err)
		}
	})
}

// Addr returns the address that the server listens on, host:port.
func (s *Server) Addr() string { return s.addr }

// URL returns the base URL of the page, with the advertised address or else the listen address, whose host can be a wildcard.
func (s *Server) URL(advertised string) string { return s.scheme + "://" + cmp.Or(advertised, s.addr) }

// Close sends the last changes to the readers, and returns when the server has shut down. It drops readers that don't receive them within a
// second.
func (s *Server) Close() error {
	s.stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := s.http.Shutdown(ctx)
	s.gate.Close()
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.http.Close()
	}
	s.work.Wait()
	return err
}

func (s *Server) routes() http.Handler {
	m := http.NewServeMux()
	m.Handle("/{$}", newDocument(s.cfg.Page))
	m.Handle("/api/stream", s.guard.protect(http.HandlerFunc(s.stream)))
	if s.cfg.Metrics != nil {
		m.Handle("/metrics", s.guard.protect(s.cfg.Metrics))
	}
	all := http.NewServeMux()
	all.Handle("/", s.guard.checkHost(m))
	all.Handle("/healthz", health(s.cfg.Live))
	all.Handle("/readyz", health(s.cfg.Ready))
	return onlyGet(withHeaders(all))
}

// stream sends lines until the client disconnects or the server stops. Browsers treat a chunked body without its last chunk, as from a
// killed process, as an error, so this body has no length and ends with the connection.
func (s *Server) stream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Transfer-Encoding", "identity")
	if r.Method == http.MethodHead {
		return
	}
	lines, out := s.feed.open(), http.NewResponseController(w)
	defer lines.close()
	for {
		b, err := lines.next(r.Context())
		if err != nil {
			return // the run has ended, or the client has disconnected
		}
		err = out.SetWriteDeadline(time.Now().Add(writeTimeout))
		if err == nil {
			_, err = w.Write(b)
		}
		if err != nil || out.Flush() != nil {
			return
		}
	}
}

// health serves a health check.
func health(well func() bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if well != nil && !well() {
			http.Error(w, "no", http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte("ok\n")) // an error means that the client has disconnected
	})
}

// onlyGet rejects methods other than GET, HEAD and OPTIONS.
func onlyGet(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodGet, http.MethodHead, http.MethodOptions:
			h.ServeHTTP(w, r)
		default:
			w.Header().Set("Allow", "GET, HEAD, OPTIONS")
			http.Error(w, "method not allowed: the page is read-only", http.StatusMethodNotAllowed)
		}
	})
}

// withHeaders adds the security headers that keep other sites from using a response.
func withHeaders(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"X-Content-Type-Options": "nosniff", "X-Frame-Options": "DENY", "Referrer-Policy": "no-referrer",
			"Cross-Origin-Resource-Policy": "same-origin", "Cross-Origin-Opener-Policy": "same-origin", "Cache-Control": "no-store",
		} {
			w.Header().Set(name, value)
		}
		h.ServeHTTP(w, r)
	})
}
