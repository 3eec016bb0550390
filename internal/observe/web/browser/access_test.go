package browser

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// A page that other machines reach has TLS. It shows the run only with a token, and fails over with that of its link.
func TestRemoteAccessNeedsTLSAndAToken(t *testing.T) {
	run := filepath.Join(t.TempDir(), "run")
	link := launch(t, run, job, "--http", "0.0.0.0:0")
	bare, _, _ := strings.Cut(link, "#")
	if !strings.HasPrefix(link, "https://") || bare == link {
		t.Fatalf("the link %s lacks TLS or its token", link)
	}
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	ctx, end := Start(ctx, chromedp.Flag("ignore-certificate-errors-spki-list", verifiedKey(t, link)))
	defer end()
	p := page{t: t, ctx: ctx}
	visit := func(address string) { // until an element of the new page is found, await may still ask the old one
		p.do(chromedp.Navigate("about:blank"), chromedp.Navigate(address))
		p.do(chromedp.WaitVisible(chromedp.CSS("#connection")))
	}

	for _, fragment := range []string{"", "#token=invalid"} {
		visit(bare + fragment)
		await[bool](p, `document.querySelector('#connection').className === 'refused'`)
		if text := p.said(); !strings.Contains(text, "Access token required") || strings.Contains(text, "watched") {
			t.Errorf("with %q, the page says:\n%s", fragment, text)
		}
	}
	token := strings.TrimSpace(string(secretCommand(t, "--http-token")))
	for _, address := range []string{bare + "#token=" + token, link} {
		visit(address)
		await[bool](p, `document.querySelector('#connection').className === 'live'`)
		await[bool](p, `document.body.innerText.includes('watched')`)
	}

	p.do(chromedp.Click(chromedp.CSS(".epochs summary")))
	await[int](p, epochs+` >= 2 && `+epochs)
	node := await[string](p, server)
	kill(t, run, node)
	await[bool](p, fmt.Sprintf(`!!%s && %[1]s !== %q`, server, node))
}

// verifiedKey verifies the certificate of a page by the CA that dlnode prints, and returns the hash of its public key.
// Chromium can trust a key by that hash without changing the user's certificate store.
func verifiedKey(t *testing.T, link string) string {
	t.Helper()
	at, err := url.Parse(link)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(secretCommand(t, "--http-ca"))
	conn, err := tls.Dial("tcp", at.Host, &tls.Config{RootCAs: trusted})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	hash := sha256.Sum256(conn.ConnectionState().PeerCertificates[0].RawSubjectPublicKeyInfo)
	return base64.StdEncoding.EncodeToString(hash[:])
}

// secretCommand returns what dlnode secret prints with a flag.
func secretCommand(t *testing.T, flag string) []byte {
	t.Helper()
	out, err := exec.Command(filepath.Join(built, "dlnode"), "secret", flag).Output()
	if err != nil {
		t.Fatalf("dlnode secret %s: %v", flag, err)
	}
	return out
}
