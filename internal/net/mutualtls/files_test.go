package mutualtls

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// issuer issues certificates for tests.
type issuer struct {
	t    *testing.T
	cert *x509.Certificate
	key  crypto.Signer
}

func newIssuer(t *testing.T, name string) *issuer {
	t.Helper()
	i := &issuer{t: t}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	i.cert, i.key = i.sign(template, template, nil)
	return i
}

func (i *issuer) sign(template, parent *x509.Certificate, by crypto.Signer) (*x509.Certificate, crypto.Signer) {
	i.t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		i.t.Fatal(err)
	}
	if by == nil {
		by = private
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, by)
	if err != nil {
		i.t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		i.t.Fatal(err)
	}
	return c, private
}

// write writes the files of a node with a certificate that is valid until then.
func (i *issuer) write(dir string, until time.Time) *Files {
	i.t.Helper()
	c, key := i.sign(&x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: until.Add(-time.Hour), NotAfter: until}, i.cert, i.key)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		i.t.Fatal(err)
	}
	f := &Files{Certificate: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key"), Authorities: filepath.Join(dir, "ca.crt")}
	for path, b := range map[string]*pem.Block{
		f.Certificate: {Type: "CERTIFICATE", Bytes: c.Raw}, f.Key: {Type: "PRIVATE KEY", Bytes: der}, f.Authorities: {Type: "CERTIFICATE", Bytes: i.cert.Raw},
	} {
		if err := os.WriteFile(path, pem.EncodeToMemory(b), 0o600); err != nil {
			i.t.Fatal(err)
		}
	}
	return f
}

func TestCertificatesOfAnIssuerAreReadAgainWhenTheyChange(t *testing.T) {
	soon := time.Now().Add(10 * time.Minute)
	one, other := newIssuer(t, "one"), newIssuer(t, "other")
	dir := t.TempDir()
	files := one.write(dir, soon)
	changes := 0
	files.Changed = func(err error) {
		if changes++; err != nil {
			t.Error(err)
		}
	}
	a, err := files.Config()
	if err != nil {
		t.Fatal(err)
	}
	b, err := one.write(t.TempDir(), soon).Config()
	if err != nil {
		t.Fatal(err)
	}
	c, err := other.write(t.TempDir(), soon).Config()
	if err != nil {
		t.Fatal(err)
	}
	check := func(when string, withB, withC bool) {
		t.Helper()
		if client, server := shake(t, a, b); (client == nil && server == nil) != withB {
			t.Errorf("%s, a calls a node of the first issuer: %v, %v", when, client, server)
		}
		if client, server := shake(t, c, a); (client == nil && server == nil) != withC {
			t.Errorf("%s, a node of the other issuer calls a: %v, %v", when, client, server)
		}
	}
	check("at first", true, false)
	other.write(dir, soon.Add(time.Minute))
	files.looked = time.Time{}
	check("after a change of the files", false, true)
	if changes != 1 {
		t.Errorf("%d changes were reported", changes)
	}
}

func TestCertificatesThatOthersWouldRejectAreAnErrorAtTheStart(t *testing.T) {
	i := newIssuer(t, "one")
	if _, err := i.write(t.TempDir(), time.Now().Add(-time.Minute)).Config(); err == nil {
		t.Error("a certificate that has expired was accepted")
	}
	f := i.write(t.TempDir(), time.Now().Add(time.Minute))
	f.Authorities = newIssuer(t, "other").write(t.TempDir(), time.Now().Add(time.Minute)).Authorities
	if _, err := f.Config(); err == nil {
		t.Error("a certificate of another issuer was accepted")
	}
	if _, err := (&Files{Certificate: "x"}).Config(); err == nil {
		t.Error("a certificate without a key was accepted")
	}
}
