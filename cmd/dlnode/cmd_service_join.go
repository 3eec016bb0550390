package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The unit dlnode@join runs 'dlnode join --stay'. A drop-in file replaces the command of the template, and keeps all else.
const (
	joinService  = "join"
	joinOverride = "/etc/systemd/system/dlnode@join.service.d/join.conf"
	joinRuns     = "/var/lib/dlnode/join"
	joinCommand  = "[Service]\nExecStart=\nExecStart=/usr/bin/dlnode join --stay --dir=" + joinRuns + " --left-code=75 $DLNODE_FLAGS\n"
)

func (m *Main) newServiceJoinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Join every run at an address, as a systemd service",
		Long: "Run 'dlnode join --stay ADDRESS' as the systemd unit dlnode@join, now and after each boot. The machine\n" +
			"then takes part in every run at ADDRESS. The command asks for the cluster secret if none is set, and\n" +
			"copies it to " + serviceDir + ". The run directories are in " + joinRuns + ".\n\n" +
			"  systemctl disable --now dlnode@join  # stop it; keeps the run directories",
		Args: takes("ADDRESS"),
		RunE: func(c *cobra.Command, args []string) error {
			addr, err := nodeAddress(args[0])
			if err != nil {
				return err
			}
			return m.installService(c.Context(), joinService, c.Flags(), func() error {
				return m.writeJoinService(serviceDir, joinOverride, addr, c.Flags())
			})
		},
	}
	addServiceFlags(c, m.newJoinCommand(), map[string]string{"dir": joinRuns})
	return c
}

// writeJoinService writes what the unit dlnode@join reads. override is the path of its drop-in file.
func (m *Main) writeJoinService(dir, override, addr string, flags *pflag.FlagSet) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Dir(override), 0o755)); err != nil {
		return err
	}
	secret, err := m.secretToJoin(flags.Lookup("secret-file").Value.String(), flags.Changed("insecure"), addr)
	if err != nil {
		return err
	}
	if err := m.writeServiceFlags(dir, joinService, secret.file, flags, addr); err != nil {
		return err
	}
	return replaceFile(override, []byte(joinCommand), 0o644, -1)
}
