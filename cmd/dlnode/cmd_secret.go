package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/sys/files"
)

func newSecretCommand(m *Main) *cobra.Command {
	var token, authority bool
	var file string
	c := &cobra.Command{
		Use:   "secret",
		Short: "Generate a cluster secret, or a token for monitoring",
		Long: "Print a new secret: 256 random bits, as one line. All nodes of a cluster need the same secret,\n" +
			"so copy the file to all machines:\n\n" +
			"  dlnode secret > secret\n" +
			"  dlnode run --secret-file secret ...\n\n" +
			"Read-only access needs only a token derived from the secret. The token does not reveal the secret:\n\n" +
			"  dlnode secret --http-token --secret-file secret\n\n" +
			"Without a secret, --http-token and --http-ca are for the runs on loopback that you start without one.\n" +
			"If a secret or a token is redirected to a file, only its owner can read that file afterwards.",
		RunE: func(*cobra.Command, []string) error {
			switch {
			case authority:
				return printAuthority(m, file)
			case token:
				return printToken(m, file)
			}
			return m.stdout.writePrivately(secret.New())
		},
	}
	fl := c.Flags()
	fl.BoolVar(&token, "http-token", false, "print the token for the live pages and the metrics")
	fl.BoolVar(&authority, "http-ca", false, "print the CA certificate with which browsers and scrapers verify the nodes, as PEM")
	fl.StringVar(&file, "secret-file", "", secretFileUsage)
	c.MarkFlagsMutuallyExclusive("http-token", "http-ca")
	return c
}

// pageSecrets returns the secrets of a page, and tells the user if other runs have another default.
func pageSecrets(m *Main, secretFile string) ([][]byte, error) {
	given := m.credentials(secretFile)
	if users, _ := given.OrUsers(); users.SecretFile != given.SecretFile {
		flag := advice.Flag("secret-file", users.SecretFile)
		m.notef("this is for runs on loopback; for a run with --listen, or of join, add %s", flag)
	}
	return given.PageSecrets()
}

// printToken prints the token of the pages that have a secret.
func printToken(m *Main, secretFile string) error {
	secrets, err := pageSecrets(m, secretFile)
	if err != nil {
		return err
	}
	return m.stdout.writePrivately([]byte(web.Token(secrets[0]) + "\n"))
}

// printAuthority prints the certificate of the issuer of the pages that have a secret.
func printAuthority(m *Main, secretFile string) error {
	secrets, err := pageSecrets(m, secretFile)
	if err != nil {
		return err
	}
	certificate, err := web.Authority(secrets[0])
	if err != nil {
		return err
	}
	_, err = m.stdout.Write(certificate)
	return err
}

// writePrivately writes a credential. A shell creates the file of a redirection with the umask, which usually lets all
// users read it, so their rights are removed first.
func (p *printer) writePrivately(credential []byte) error {
	if f, isFile := p.w.(*os.File); isFile {
		info, err := f.Stat()
		if err == nil && info.Mode().IsRegular() && files.WorldReadable(info) {
			err = f.Chmod(0o600)
		}
		if err != nil {
			return fmt.Errorf("cannot keep other users from reading the output: %w", err)
		}
	}
	_, err := p.Write(credential)
	return err
}
