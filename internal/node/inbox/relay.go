package inbox

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Relay lets the node of a host use a Source that another process has, which is the client's connection. It listens
// on the loopback interface, since not every file system has sockets, and names its address in a private file.
type Relay struct{ relayAddress }

// relayAddress is the content of that file.
type relayAddress struct {
	Port int

	// Each side proves that it has read the file. Another user may get the port once the relay has ended.
	NodeToken, RelayToken string
}

const tokenHeader = "Dlnode-Token"

func hasToken(h http.Header, token string) bool {
	return subtle.ConstantTimeCompare([]byte(h.Get(tokenHeader)), []byte(token)) == 1
}

// NewRelay returns a relay that listens until ctx ends.
func NewRelay(ctx context.Context, from Source) (*Relay, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &Relay{relayAddress{listener.Addr().(*net.TCPAddr).Port, rand.Text(), rand.Text()}}
	server := &http.Server{
		Handler: r.handler(from), ConnContext: withConn,
		ReadHeaderTimeout: relayHeaderLimit, IdleTimeout: relayIdleLimit, MaxHeaderBytes: relayHeaderBytes,
	}
	listener = gate.NewGate().Listener(listener)
	context.AfterFunc(ctx, func() { _ = server.Close() }) // nothing is lost with a request
	go func() { _ = server.Serve(listener) }()            // it returns once the server is closed
	return r, nil
}

// connKey is the key of a request's *gate.Conn in its context.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

func (r *Relay) handler(from Source) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		if !hasToken(request.Header, r.NodeToken) {
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusForbidden)
			return
		}
		request.Context().Value(connKey{}).(*gate.Conn).Pass()
		w.Header().Set(tokenHeader, r.RelayToken)
		answer, err := from(request.Context(), strings.TrimPrefix(request.URL.Path, "/"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Length", fmt.Sprint(len(answer)))
		_, _ = w.Write(answer) // the node notices a failure, and asks again
	}
}

// Offer names the relay to the node with a directory of checkpoints, unless it has done so.
func (r *Relay) Offer(checkpoints string) error {
	path := rundir.FeedRelay(checkpoints)
	text, err := json.Marshal(r.relayAddress)
	if err != nil {
		return err
	}
	if old, err := files.ReadStored(path, relayFileBytes); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return files.WriteAs(path, bytes.NewReader(text), files.Private)
}

const (
	relayFileBytes   = 1 << 10
	relayHeaderBytes = 32 << 10 // a request for mostPieces fits
	relayHeaderLimit = 10 * time.Second
	relayIdleLimit   = time.Minute
)

// A node gives up a request after these times, since the process with the relay may be frozen. They allow for a large
// program or checkpoint on a slow link.
const (
	requestLimit    = 5 * time.Minute
	checkpointLimit = time.Hour
)

// A relayClient calls the relay that was last offered to a node. It is safe for concurrent use.
type relayClient struct {
	path   string
	client http.Client
}

func newRelayClient(checkpoints string) *relayClient {
	direct := &http.Transport{ // without a proxy
		MaxIdleConnsPerHost: 2 * mostRequests, IdleConnTimeout: relayIdleLimit / 2, DisableCompression: true,
	}
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &relayClient{rundir.FeedRelay(checkpoints), http.Client{Transport: direct, CheckRedirect: stay}}
}

func (c *relayClient) isOffered() bool { return files.Exists(c.path) }

// ask is a Source.
func (c *relayClient) ask(ctx context.Context, name string) ([]byte, error) {
	return c.askWithin(ctx, name, requestLimit)
}

// askWithin fails if the answer is not complete within a time limit.
func (c *relayClient) askWithin(ctx context.Context, name string, limit time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %s", limit))
	defer cancel()
	text, err := files.ReadStored(c.path, relayFileBytes)
	if err != nil {
		return nil, err
	}
	var to relayAddress
	if err := json.Unmarshal(text, &to); err != nil {
		return nil, fmt.Errorf("%s: %w", c.path, err)
	}
	url := fmt.Sprintf("http://127.0.0.1:%d/%s", to.Port, name)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(tokenHeader, to.NodeToken)
	response, err := c.client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("the client is not connected to this machine: %w", errors.Unwrap(err))
	}
	defer response.Body.Close() // only read from
	if !hasToken(response.Header, to.RelayToken) {
		return nil, errors.New("the client is not connected to this machine: another program has its port")
	}
	answer, err := files.ReadDeclared(response.Body, int(max(response.ContentLength, 0)), []byte{})
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(string(answer))
	}
	return answer, err
}
