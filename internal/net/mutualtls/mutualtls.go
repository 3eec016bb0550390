// Package mutualtls provides mutual TLS 1.3 between processes that share a secret, with no certificates to manage.
//
// A certificate authority is derived from the secret: an Ed25519 key that every process computes for itself and never sends.
// Each process generates its own key, which lives as long as the process, and a certificate for it that the authority has
// signed. Both ends of a connection must present such a certificate. Its names, addresses and dates are ignored, so nodes may
// move, and machines with a wrong clock can take part.
//
//	secret ─ HKDF ─► authority ─ signs ─► certificate of this process's own key
//
// During secret rotation, processes accept the authorities of several secrets, and use that of the first.
package mutualtls

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// ErrOtherSecret means that the peer's certificate was not derived from any of the accepted secrets.
var ErrOtherSecret = errors.New("the peer has a different secret")

// serverName is the SNI, which is sent in plaintext. Without it, gRPC would send the server's host name.
const serverName = "dlnode"

// Config returns the configuration for both ends of a connection. The first secret is the one that this process uses; the
// others are accepted too. There must be at least one, and none may be empty.
func Config(secrets ...[]byte) (*tls.Config, error) {
	if len(secrets) == 0 || slices.ContainsFunc(secrets, func(s []byte) bool { return len(s) == 0 }) {
		return nil, errors.New("the secret is empty")
	}
	var accepted []ed25519.PublicKey
	for _, s := range secrets {
		accepted = append(accepted, authority(s).Public().(ed25519.PublicKey))
	}
	own, err := certify(authority(secrets[0]))
	if err != nil {
		return nil, fmt.Errorf("creating a certificate for this process: %w", err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: serverName, Certificates: []tls.Certificate{own},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection verifies the signature, ignoring names and dates
		SessionTicketsDisabled: true,
		VerifyConnection:       func(c tls.ConnectionState) error { return verify(accepted, c.PeerCertificates) },
	}, nil
}

// authority derives the key that signs certificates.
func authority(secret []byte) ed25519.PrivateKey {
	seed, err := hkdf.Key(sha256.New, secret, nil, "dlnode: certificate authority of a cluster, 1", ed25519.SeedSize)
	if err != nil {
		panic("mutualtls: " + err.Error()) // the length is valid
	}
	return ed25519.NewKeyFromSeed(seed)
}

// certify generates a key and a certificate for it.
func certify(authority ed25519.PrivateKey) (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{}, public, authority)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

// verify checks that one of the authorities has signed the first certificate of the other end. TLS has checked that the other
// end has the certificate's key.
func verify(accepted []ed25519.PublicKey, chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the peer sent no certificate")
	}
	c := chain[0]
	if c.SignatureAlgorithm == x509.PureEd25519 && slices.ContainsFunc(accepted, func(a ed25519.PublicKey) bool {
		return ed25519.Verify(a, c.RawTBSCertificate, c.Signature)
	}) {
		return nil
	}
	return ErrOtherSecret
}
