package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// hosts are the machines of a model as --hosts reaches them. Each has OpenSSH's server in its network and its cgroup, a
// home of its own, and dlnode on its PATH. All keys are new, and the user's own settings of ssh are not read.
type hosts struct {
	addresses  []string
	clientPath string // the variable PATH, with an ssh that knows these hosts
	journals   string // a pattern for the paths of the nodes' journals

	dir string
}

// startHosts starts the servers, and waits until they listen. env has further variables of their sessions.
func startHosts(ctx context.Context, s *machines, program harness.Program, env []string) (*hosts, error) {
	h := &hosts{dir: filepath.Join(s.dir, "hosts")}
	h.journals = h.path("home-*/.dlnode/runs/*/run/journal.jsonl")
	h.clientPath = "PATH=" + h.path("bin") + ":" + os.Getenv("PATH")
	if err := h.writeFiles(ctx, program); err != nil {
		return nil, err
	}
	for i := range s.machines {
		h.addresses = append(h.addresses, s.network.IP(i))
		if err := h.startServer(s, i, append([]string{h.clientPath}, env...)); err != nil {
			return nil, err
		}
	}
	return h, s.await(ctx, func() (bool, error) {
		for i, address := range h.addresses {
			if s.network.Do(i, func() error { return knock(address) }) != nil {
				return false, nil
			}
		}
		return true, nil
	})
}

func (h *hosts) path(name string) string { return filepath.Join(h.dir, name) }

func (h *hosts) writeFiles(ctx context.Context, program harness.Program) error {
	const privilegeSeparation = "/run/sshd" // which sshd expects
	if err := errors.Join(os.MkdirAll(h.path("bin"), 0o755), os.MkdirAll(privilegeSeparation, 0o755)); err != nil {
		return err
	}
	keygen := exec.CommandContext(ctx, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", h.path("key"))
	if out, err := keygen.CombinedOutput(); err != nil {
		return fmt.Errorf("ssh-keygen: %w: %s", err, out)
	}
	public, err := os.ReadFile(h.path("key.pub")) // of the user, and of all hosts
	if err != nil {
		return err
	}
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		return err
	}
	client := quoted(ssh, "-F", "none", "-i", h.path("key"), "-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none",
		"-o", "UserKnownHostsFile="+h.path("known"))
	return errors.Join(
		os.WriteFile(h.path("known"), append([]byte("* "), public...), 0o644),
		os.WriteFile(h.path("bin/ssh"), []byte("#!/bin/sh\nexec "+client+" \"$@\"\n"), 0o755),
		os.Symlink(string(program), h.path("bin/dlnode")),
	)
}

func (h *hosts) startServer(s *machines, i int, env []string) error {
	sshd, err := exec.LookPath("sshd")
	if err != nil {
		return fmt.Errorf("a program with a feed needs OpenSSH's server: %w", err)
	}
	name := fmt.Sprint("home-", i)
	if err := os.Mkdir(h.path(name), 0o700); err != nil {
		return err
	}
	server := []string{sshd, "-D", "-e", "-f", os.DevNull, "-h", h.path("key")}
	for _, option := range []string{
		"ListenAddress=" + s.network.IP(i), "AuthorizedKeysFile=" + h.path("key.pub"), "AuthenticationMethods=publickey",
		"StrictModes=no", "PidFile=none", "PermitUserRC=no",
		`SetEnv="` + strings.Join(append(env, "HOME="+h.path(name)), `" "`) + `"`,
	} {
		server = append(server, "-o", option)
	}
	named := []string{"unshare", "--uts", "sh", "-c", `hostname "$0" && exec "$@"`, fmt.Sprint("host-", i)}
	argv := slices.Concat(s.groups[i].Exec(), s.network.Enter(i), named, server)
	return s.watch(rig.Command{Name: "sshd", Argv: argv, Log: h.path(name + ".log"), Stdout: io.Discard}.Start())
}

// knock returns an error unless the server at an address accepts a connection.
func knock(address string) error {
	conn, err := net.Dial("tcp", net.JoinHostPort(address, "22"))
	if err != nil {
		return err
	}
	return conn.Close()
}
