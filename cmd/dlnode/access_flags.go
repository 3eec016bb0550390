package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/term"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/access"
)

const secretFileUsage = "`file` with the cluster secret, which protects gossip and gRPC (default the environment variable DLNODE_SECRET)"

const insecureUsage = "need no secret, or no strong one: anyone who reaches a port can then read and change the model"

const advertiseHTTPUsage = "`host:port` at which other machines reach --http, if different"

// credentials returns credentials with the secret in a file, or in the environment if secretFile is "".
func (m *Main) credentials(secretFile string) access.Credentials {
	return access.Credentials{SecretFile: secretFile, Secret: strings.TrimSpace(m.getenv("DLNODE_SECRET"))}
}

// addAccessFlags adds the flags of a command that calls nodes.
func (m *Main) addAccessFlags(c *cobra.Command, to *access.Credentials) {
	*to = m.credentials("")
	fl := c.Flags()
	fl.StringVar(&to.SecretFile, "secret-file", "", secretFileUsage)
	fl.StringVar(&to.Cert, "tls-cert", "", "TLS certificate `file` for gRPC (default a certificate derived from the secret)")
	fl.StringVar(&to.Key, "tls-key", "", "private key `file` of --tls-cert")
	fl.StringVar(&to.CA, "tls-ca", "", "`file` with the trusted CA certificates")
}

// secretToJoin is like c.OrUsers, but asks the user for the secret if none is set. entered reports whether it asked.
func (m *Main) secretToJoin(c access.Credentials, address string) (_ access.Credentials, entered bool, err error) {
	if c.Insecure {
		return c, false, nil
	}
	c, found := c.OrUsers()
	if found {
		return c, false, nil
	}
	line, err := m.readSecret("secret of the cluster at " + address + ": ")
	if err != nil && !errors.Is(err, io.EOF) {
		return c, false, fmt.Errorf("reading the secret: %w", err)
	}
	if c.Secret = strings.TrimSpace(line); c.Secret == "" {
		return c, false, usage("join: the cluster secret is missing: enter it on standard input, specify --secret-file, or set DLNODE_SECRET")
	}
	return c, true, nil
}

// readSecret reads a line from standard input. A terminal shows the prompt, and hides the input.
func (m *Main) readSecret(prompt string) (string, error) {
	f := asTerminal(m.stdin)
	if f == nil {
		return bufio.NewReader(m.stdin).ReadString('\n')
	}
	state, err := term.MakeRaw(int(f.Fd())) // unlike term.ReadPassword, this leaves a usable terminal after Ctrl-C
	if err != nil {
		return "", err
	}
	line, err := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{f, m.stderr}, "").ReadPassword(prompt)
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	return line, errors.Join(err, term.Restore(int(f.Fd()), state))
}
