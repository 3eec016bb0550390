package main

import (
	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/observe/web"
)

func newSecretCommand(m *Main) *cobra.Command {
	var token, authority bool
	var file string
	c := &cobra.Command{
		Use:   "secret",
		Short: "Generate a cluster secret, or a token for monitoring",
		Long: "Print a new secret: 256 random bits, as one line. All nodes of a cluster need the same secret,\n" +
			"so copy the file to all machines:\n\n" +
			"  (umask 077; dlnode secret > secret)\n" +
			"  dlnode run --secret-file secret ...\n\n" +
			"Read-only access needs only a token derived from the secret. The token does not reveal the secret:\n\n" +
			"  dlnode secret --http-token --secret-file secret",
		RunE: func(*cobra.Command, []string) error {
			if token || authority {
				return printMonitoringAccess(m, file, authority)
			}
			m.stdout.printf("%s", access.NewSecret())
			return nil
		},
	}
	fl := c.Flags()
	fl.BoolVar(&token, "http-token", false, "print the token for the live pages and the metrics of a cluster that has a secret")
	fl.BoolVar(&authority, "http-ca", false, "print the CA certificate with which browsers and scrapers verify the nodes, as PEM")
	fl.StringVar(&file, "secret-file", "", secretFileUsage)
	c.MarkFlagsMutuallyExclusive("http-token", "http-ca")
	return c
}

// printMonitoringAccess prints the token of the pages of a cluster, or the certificate of their issuer.
func printMonitoringAccess(m *Main, file string, authority bool) error {
	secrets, err := m.credentials(file).Secrets()
	if err != nil {
		return err
	}
	if len(secrets) == 0 {
		return usage("secret: the cluster secret is missing: specify --secret-file, or set DLNODE_SECRET")
	}
	out := []byte(web.Token(secrets[0]) + "\n")
	if authority {
		if out, err = web.Authority(secrets[0]); err != nil {
			return err
		}
	}
	_, err = m.stdout.Write(out)
	return err
}
