package web

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Token returns the bearer token with which programs read all pages that have a secret. It is derived from the secret
// but doesn't reveal it, so it can be given to users who only monitor the run.
func Token(secret []byte) string {
	return base64.RawURLEncoding.EncodeToString(derive(secret, "dlnode: token of the live page, 1"))
}

// Link returns the URL with which a browser opens the page at a base URL.
//
// Its token is valid only in clusters that have a page on the same port. Links stay in logs, and an open tab sends its
// token to whoever takes the port next. Neither must give access to all later runs that have this secret.
func Link(page string, secret []byte) (string, error) {
	at, err := url.Parse(page)
	if err != nil {
		return "", err
	}
	return page + "/#token=" + linkToken(secret, at.Port()), nil
}

func linkToken(secret []byte, port string) string {
	return base64.RawURLEncoding.EncodeToString(derive(secret, "dlnode: token of a link to port "+port+", 1"))
}

// derive derives 32 bytes for one purpose from a secret.
func derive(secret []byte, purpose string) []byte {
	b, err := hkdf.Key(sha256.New, secret, nil, purpose, 32)
	if err != nil {
		panic("web: " + err.Error()) // the length is valid
	}
	return b
}

// showsToken reports whether a request has the token of one of the secrets, or that of a link to one of the ports.
func showsToken(r *http.Request, secrets [][]byte, ports []string) bool {
	kind, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	isGiven := func(token string) bool {
		return subtle.ConstantTimeCompare([]byte(strings.TrimSpace(given)), []byte(token)) == 1
	}
	return strings.EqualFold(kind, "Bearer") && slices.ContainsFunc(secrets, func(secret []byte) bool {
		isOfLink := func(port string) bool { return isGiven(linkToken(secret, port)) }
		return isGiven(Token(secret)) || slices.ContainsFunc(ports, isOfLink)
	})
}
