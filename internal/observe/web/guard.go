package web

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/net/gate"
)

// guard controls access. Every client needs a token, unless the server is insecure. Even then, a page of another server
// that is open in a user's browser may not read: Origin reveals such a page, and Host reveals DNS rebinding.
type guard struct {
	name    string   // host name under which others reach this server; may be empty
	ports   []string // at which clients reach this server
	secrets [][]byte // of the accepted tokens; empty if the server is insecure
	source  Source
}

const tokenRequired = "authentication required: send the header 'Authorization: Bearer TOKEN'. " +
	"'dlnode secret --http-token' prints the token; " +
	"add the --secret-file of the run, unless all its nodes are on loopback and were given none"

// protect returns a handler that serves only authorized clients.
func (g *guard) protect(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch origin := r.Header.Get("Origin"); {
		case !g.mayRead(origin, r):
			http.Error(w, "cross-origin requests from this origin are not allowed", http.StatusForbidden)
			return
		case origin != "":
			w.Header().Set("Access-Control-Allow-Origin", origin)
			w.Header().Set("Vary", "Origin")
		}
		switch {
		case r.Method == http.MethodOptions:
			w.Header().Set("Access-Control-Allow-Headers", "Authorization")
			w.Header().Set("Access-Control-Max-Age", "600")
			w.WriteHeader(http.StatusNoContent)
		case !g.authorizes(r):
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, tokenRequired, http.StatusUnauthorized)
		default:
			g.pass(r)
			h.ServeHTTP(w, r)
		}
	})
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// pass marks the connection as authenticated if the request has a valid token.
func (g *guard) pass(r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*gate.Conn); ok && len(g.secrets) > 0 {
		c.Pass()
	}
}

// authorizes reports whether a request has a valid token, or needs none. A tab whose node has failed shows the token of
// its link to the other nodes of the cluster.
func (g *guard) authorizes(r *http.Request) bool {
	ports := g.ports
	if origin, err := url.Parse(r.Header.Get("Origin")); err == nil && g.isOfCluster(origin) {
		ports = append(slices.Clip(ports), origin.Port())
	}
	return len(g.secrets) == 0 || showsToken(r, g.secrets, ports)
}

// mayRead reports whether the page at an origin may read this server. The token decides that if there is one.
func (g *guard) mayRead(origin string, r *http.Request) bool {
	if origin == "" || len(g.secrets) > 0 {
		return true
	}
	at, err := url.Parse(origin)
	return err == nil && (at.Host != "" && at.Host == r.Host || g.isOfCluster(at))
}

// isOfCluster reports whether an origin is, or was, the page of a node of this cluster.
func (g *guard) isOfCluster(at *url.URL) bool {
	if g.source.Knows(at.String()) {
		return true
	}
	if !isLoopback(at.Hostname()) {
		return false
	}
	for _, host := range []string{"127.0.0.1", "::1"} { // the node reports one of them, and the user may have opened the other
		if g.source.Knows(at.Scheme + "://" + net.JoinHostPort(host, at.Port())) {
			return true
		}
	}
	return false
}

// checkHost rejects requests whose Host is not a name of this server, which prevents DNS rebinding.
func (g *guard) checkHost(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		host = strings.Trim(host, "[]")
		if !isLoopback(host) && !isLocal(host, r) && !strings.EqualFold(host, g.name) {
			http.Error(w, "unknown host name: use the server's IP address, or start it with --advertise-http", http.StatusMisdirectedRequest)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// isLoopback reports whether a host name or IP address always means the machine itself.
func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// isLocal reports whether a host is the IP address at which the request has arrived.
func isLocal(host string, r *http.Request) bool {
	ip, err := netip.ParseAddr(host)
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if err != nil || !ok {
		return false
	}
	at, err := netip.ParseAddrPort(local.String())
	return err == nil && at.Addr().Unmap().WithZone("") == ip.Unmap()
}
