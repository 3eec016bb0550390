// Package secret generates the secrets that protect nodes, judges their strength, and keeps each user's local secret.
package secret

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
)

// New returns 256 random bits as a line of text.
func New() []byte {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	return fmt.Appendf(nil, "%x\n", b)
}

// A secret below one of these limits is weak: anyone who can reach a node's port can brute-force it offline.
const (
	minBytes          = 20
	minDifferentBytes = 8
)

// IsWeak reports whether a secret is easy to guess.
func IsWeak(secret []byte) bool {
	different := slices.Compact(slices.Sorted(slices.Values(secret)))
	return len(secret) < minBytes || len(different) < minDifferentBytes
}

// ErrWeak means that a secret cannot protect a port that other machines reach.
var ErrWeak = errors.New("the secret is easy to guess")

// CheckStrong returns an error with ErrWeak if one of the secrets is too weak for a server that other machines reach.
// server names it, such as "gossip on 10.0.0.1:7946".
func CheckStrong(server string, secrets [][]byte) error {
	if !slices.ContainsFunc(secrets, IsWeak) {
		return nil
	}
	return fmt.Errorf("%w, and other machines can reach %s: give all nodes a secret from 'dlnode secret' "+
		"(any other needs at least %d characters, %d of them different)", ErrWeak, server, minBytes, minDifferentBytes)
}
