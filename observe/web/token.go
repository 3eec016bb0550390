package web

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"strings"
)

// Token returns the bearer token with which remote clients read the pages of a cluster. It is derived from the cluster secret but doesn't
// reveal it, so it can be given to users who only monitor the run.
func Token(secret []byte) string {
	return base64.RawURLEncoding.EncodeToString(derive(secret, "dlnode: token of the live page, 1"))
}

// derive derives 32 bytes for one purpose from a secret.
func derive(secret []byte, purpose string) []byte {
	b, err := hkdf.Key(sha256.New, secret, nil, purpose, 32)
	if err != nil {
		panic("web: " + err.Error()) // the length is valid
	}
	return b
}

// tokens are the accepted tokens. If there are none, no token is required.
type tokens []string

func tokensOf(secrets [][]byte) (all tokens) {
	for _, s := range secrets {
		all = append(all, Token(s))
	}
	return all
}

// shown reports whether a request has one of the tokens.
func (t tokens) shown(r *http.Request) bool {
	kind, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	found := 0
	for _, want := range t {
		found |= subtle.ConstantTimeCompare([]byte(strings.TrimSpace(given)), []byte(want))
	}
	return len(t) == 0 || found == 1 && strings.EqualFold(kind, "Bearer")
}
