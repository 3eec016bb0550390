package web

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
)

// document is the page with its headers.
type document struct {
	html   []byte
	policy string // Content-Security-Policy
}

var (
	scripts = regexp.MustCompile(`(?s)<script[^>]*>(.*?)</script>`)
	styles  = regexp.MustCompile(`(?s)<style[^>]*>(.*?)</style>`)
)

// newDocument sets a policy that allows only the page's own inline scripts and styles, and no code or style in attributes. The page may
// connect to any node, since their addresses may not be known yet.
func newDocument(html []byte) document {
	return document{html, strings.Join([]string{
		"default-src 'none'",
		"script-src" + hashes(scripts, html),
		"style-src" + hashes(styles, html),
		"img-src data: blob:",
		"connect-src 'self' http: https:",
		"base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
	}, "; ")}
}

// hashes returns the policy sources for the elements that match a pattern.
func hashes(elements *regexp.Regexp, html []byte) (all string) {
	for _, found := range elements.FindAllSubmatch(html, -1) {
		sum := sha256.Sum256(found[1])
		all += " 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
	}
	if all == "" {
		return " 'none'"
	}
	return all
}

func (d document) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", d.policy)
	_, _ = w.Write(d.html) // an error means that the client has disconnected
}
