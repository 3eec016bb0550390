package web

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"time"
)

// authority issues the certificates for the pages of a cluster. It is derived from the cluster secret, so a browser or scraper that trusts
// it trusts all nodes. The certificates of package mutualtls can't be used here: no browser supports their key type.
type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
	page *ecdsa.PrivateKey // of the certificates that it issues
}

// newAuthority returns the authority of a secret.
func newAuthority(secret []byte) (*authority, error) {
	a := &authority{
		key:  deriveKey(secret, "dlnode: certificate authority of the live pages, 1"),
		page: deriveKey(secret, "dlnode: certificates of the live pages, 1"),
	}
	public, err := a.key.PublicKey.Bytes()
	if err != nil {
		return nil, err
	}
	id := sha256.Sum256(public)
	der, err := a.sign(&x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "dlnode cluster " + hex.EncodeToString(id[:4])},
		NotBefore: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2120, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, &a.key.PublicKey)
	if err != nil {
		return nil, err
	}
	a.cert, err = x509.ParseCertificate(der)
	return a, err
}

// Authority returns the PEM-encoded CA certificate for the pages of the cluster with this secret.
func Authority(secret []byte) ([]byte, error) {
	a, err := newAuthority(secret)
	if err != nil {
		return nil, fmt.Errorf("creating a certificate: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}), nil
}

// deriveKey derives a key for one purpose from a secret.
func deriveKey(secret []byte, purpose string) *ecdsa.PrivateKey {
	for { // all but one of 2³² numbers are keys
		key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), derive(secret, purpose))
		if err == nil {
			return key
		}
		purpose += "+"
	}
}

// issue returns the certificate for a host name or IP address. It is the same on all nodes and for a whole year, since a browser exception
// applies to one certificate only.
func (a *authority) issue(host string, now time.Time) (*tls.Certificate, error) {
	year := time.Date(now.UTC().Year(), 1, 1, 0, 0, 0, 0, time.UTC)
	serial := sha256.Sum256(fmt.Append(nil, host, year.Year()))
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial[:15]), Subject: pkix.Name{CommonName: host},
		NotBefore: year.AddDate(0, -1, 0), NotAfter: year.AddDate(2, 0, 0), // some systems reject more than 825 days
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	der, err := a.sign(template, &a.page.PublicKey)
	return &tls.Certificate{Certificate: [][]byte{der, a.cert.Raw}, PrivateKey: a.page}, err
}

// sign signs a certificate. The authority signs its own, too. Without a source of randomness, the signature is deterministic (RFC 6979).
func (a *authority) sign(template *x509.Certificate, public *ecdsa.PublicKey) ([]byte, error) {
	return x509.CreateCertificate(nil, template, cmp.Or(a.cert, template), public, a.key)
}
