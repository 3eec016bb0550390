package web

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/dlnode/dlnode/internal/net/strangers"
)

// guard decides who may read. On loopback that is every user of this machine, but no page of another server that one of them has
// open in a browser: the browser names such a page in Origin, or the name under which it reached this server in Host. From elsewhere a
// token is needed.
type guard struct {
	name   string // host name under which others reach this server; may be empty
	tokens tokens
	source Source
}

// protect returns a handler that answers only those who may read.
func (g *guard) protect(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch origin := r.Header.Get("Origin"); {
		case !g.mayRead(origin, r):
			http.Error(w, "pages of other servers may not read this one", http.StatusForbidden)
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
		case !g.tokens.shown(r):
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "this needs the header 'Authorization: Bearer TOKEN'; 'dlnode secret --http-token' prints the token", http.StatusUnauthorized)
		default:
			g.pass(r)
			h.ServeHTTP(w, r)
		}
	})
}

// pass tells the gate that the caller belongs to those who may read, if a token has shown it.
func (g *guard) pass(r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*strangers.Conn); ok && len(g.tokens) > 0 {
		c.Pass()
	}
}

// mayRead reports whether the page at an origin may read this server. The token decides that if there is one.
func (g *guard) mayRead(origin string, r *http.Request) bool {
	if origin == "" || len(g.tokens) > 0 {
		return true
	}
	at, err := url.Parse(origin)
	if err != nil || at.Host == "" {
		return false
	}
	if at.Host == r.Host || g.source.Knows(origin) {
		return true
	}
	if !isLoopback(at.Hostname()) {
		return false
	}
	for _, host := range []string{"127.0.0.1", "::1"} { // the node says one of them, and a person may have opened the other
		if g.source.Knows(at.Scheme + "://" + net.JoinHostPort(host, at.Port())) {
			return true
		}
	}
	return false
}

// checkHost refuses callers that have reached this server by a name that isn't its own, as a browser does if the owner of another name
// makes it lead here.
func (g *guard) checkHost(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		host = strings.Trim(host, "[]")
		if !isLoopback(host) && !isLocal(host, r) && !strings.EqualFold(host, g.name) {
			http.Error(w, "this server has another name: use its IP address, or start it with --advertise-http", http.StatusMisdirectedRequest)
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
