package main

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/term"
)

// Each user has a file for a secret, which 'run --listen' and join write. They and 'status ADDRESS' read it if no secret is given.

// newSecret returns 256 random bits as a line of text.
func newSecret() []byte {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	return fmt.Appendf(nil, "%x\n", b)
}

// userSecretFile returns the path of the user's secret.
func userSecretFile() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "dlnode", "secret"), err
}

// createUserSecret writes the user's secret, readable only by the user. It never replaces one.
func createUserSecret(secret []byte) (file string, err error) {
	if file, err = userSecretFile(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return "", err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = f.Write(secret)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(file))
	}
	return file, nil
}

// findSecret returns the value for --secret-file: the given one, "" if DLNODE_SECRET is set, or else the user's secret file. found is
// false if there is no secret at all.
func (m *Main) findSecret(given string) (file string, found bool) {
	if given != "" || m.getenv("DLNODE_SECRET") != "" {
		return given, true
	}
	file, err := userSecretFile()
	if _, missing := os.Stat(file); err != nil || errors.Is(missing, fs.ErrNotExist) {
		return "", false
	}
	return file, true
}

// secretToListen is like findSecret, but generates the user's secret if there is none.
func (m *Main) secretToListen(given string, insecure bool) (string, error) {
	if insecure {
		return given, nil
	}
	if file, found := m.findSecret(given); found {
		return file, nil
	}
	file, err := createUserSecret(newSecret())
	if err != nil {
		return "", usage("--listen: cannot save a new secret: %w (specify --secret-file, or set DLNODE_SECRET)", err)
	}
	return file, nil
}

// clusterSecret says where the secret of dlnode join comes from.
type clusterSecret struct {
	file  string // "" if it is in DLNODE_SECRET, if it was entered, or if there is none
	typed string // the secret, if it was entered and is not saved yet
}

// secretToJoin is like findSecret, but asks for the secret if there is none, and adds it to the environment of m.
func (m *Main) secretToJoin(given string, insecure bool, address string) (clusterSecret, error) {
	if insecure {
		return clusterSecret{file: given}, nil
	}
	if file, found := m.findSecret(given); found {
		return clusterSecret{file: file}, nil
	}
	line, err := m.readSecret("secret of the cluster at " + address + ": ")
	if err != nil && !errors.Is(err, io.EOF) {
		return clusterSecret{}, fmt.Errorf("reading the secret: %w", err)
	}
	if line = strings.TrimSpace(line); line == "" {
		return clusterSecret{}, usage("join: the cluster secret is missing: enter it on standard input, specify --secret-file, or set DLNODE_SECRET")
	}
	m.Env = append(m.Env, "DLNODE_SECRET="+line)
	return clusterSecret{typed: line}, nil
}

// readSecret reads a line from standard input. A terminal shows the prompt, and hides the input.
func (m *Main) readSecret(prompt string) (string, error) {
	f, ok := m.Stdin.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return bufio.NewReader(m.Stdin).ReadString('\n')
	}
	state, err := term.MakeRaw(int(f.Fd())) // unlike term.ReadPassword, this leaves a usable terminal after Ctrl-C
	if err != nil {
		return "", err
	}
	line, err := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{f, m.Stderr}, "").ReadPassword(prompt)
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	return line, errors.Join(err, term.Restore(int(f.Fd()), state))
}

// save writes a secret that was entered to the user's file. Call it once the cluster has accepted the secret.
func (s *clusterSecret) save(log *slog.Logger) {
	if s.typed == "" {
		return
	}
	file, err := createUserSecret([]byte(s.typed + "\n"))
	if err != nil {
		log.Warn("cannot save the secret, so the next start asks for it again", "error", err)
	} else {
		log.Info("saved the secret in " + file)
	}
	s.file, s.typed = file, ""
}

// remedy says what to do if the cluster rejects the secret.
func (s *clusterSecret) remedy() string {
	const where = "'dlnode run --listen' logs which file has the cluster's secret."
	if s.file != "" {
		return "This node's secret is in " + s.file + ". " + where
	}
	return where
}
