package mutualtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// Files holds the paths of PEM files: this process's certificate with its intermediates, its private key, and the certificates
// of all trusted CAs. The files are reloaded when they change; existing connections stay open.
type Files struct {
	Certificate, Key, Authorities string // paths

	Changed func(error) // if not nil, called after each reload; after an error the previous certificates stay in use

	mu      sync.Mutex
	looked  time.Time // when the files were last checked
	stamp   string    // their modification times and sizes at that check
	current loaded
}

// loaded is the content of Files.
type loaded struct {
	own         *tls.Certificate
	authorities *x509.CertPool
}

// checkInterval is the minimum interval between checks of the files.
const checkInterval = time.Second

// Config returns the configuration for both ends of a connection. Each end must present a currently valid certificate from a
// trusted CA. Host names are not verified, since nodes may move, so the CA must issue certificates to cluster members only.
func (f *Files) Config() (*tls.Config, error) {
	if f.Certificate == "" || f.Key == "" || f.Authorities == "" {
		return nil, errors.New("a certificate, its private key and the CA certificate must be given together")
	}
	f.stamp = f.state()
	var err error
	if f.current, err = f.load(); err != nil {
		return nil, err
	}
	chain, err := x509.ParseCertificates(slices.Concat(f.current.own.Certificate...))
	if err == nil {
		err = verifyIssued(f.current.authorities, chain)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: the other nodes will not accept this certificate: %w", f.Certificate, err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: serverName, ClientAuth: tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection verifies the chain, ignoring host names
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.now().own, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return f.now().own, nil },
		VerifyConnection: func(c tls.ConnectionState) error {
			if len(c.PeerCertificates) == 0 {
				return errors.New("the peer sent no certificate")
			}
			return verifyIssued(f.now().authorities, c.PeerCertificates)
		},
	}, nil
}

// verifyIssued checks that the first certificate of a chain was issued by a trusted CA and is currently valid.
func verifyIssued(authorities *x509.CertPool, chain []*x509.Certificate) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: authorities, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err
}

// now returns the newest certificates that could be read.
func (f *Files) now() loaded {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.looked) < checkInterval {
		return f.current
	}
	f.looked = time.Now()
	stamp := f.state()
	if stamp == f.stamp {
		return f.current
	}
	next, err := f.load()
	if err == nil {
		f.current, f.stamp = next, stamp // else try again: the files may be half replaced
	}
	if f.Changed != nil {
		f.Changed(err)
	}
	return f.current
}

// state returns a string that changes with the files.
func (f *Files) state() (s string) {
	for _, path := range []string{f.Certificate, f.Key, f.Authorities} {
		if i, err := os.Stat(path); err == nil {
			s += fmt.Sprint(i.ModTime().UnixNano(), " ", i.Size(), ";")
		}
	}
	return s
}

func (f *Files) load() (loaded, error) {
	own, err := tls.LoadX509KeyPair(f.Certificate, f.Key)
	if err != nil {
		return loaded{}, fmt.Errorf("loading certificate %s and key %s: %w", f.Certificate, f.Key, err)
	}
	text, err := os.ReadFile(f.Authorities)
	if err != nil {
		return loaded{}, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return loaded{}, fmt.Errorf("%s contains no PEM certificate", f.Authorities)
	}
	return loaded{&own, pool}, nil
}
