package main

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"regexp"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/net/mutualtls"
)

const secretFileUsage = "`file` with the secret of the cluster, which protects gossip and calls (default the environment variable DLNODE_SECRET)"

// secrets returns the secrets of a file, or else of the environment. The first is used, and all are accepted from others. There is
// none if the environment has none.
func (m *Main) secrets(file string) ([][]byte, error) {
	where, text := "DLNODE_SECRET", []byte(m.getenv("DLNODE_SECRET"))
	if file != "" {
		var err error
		if text, err = os.ReadFile(file); err != nil {
			return nil, usage("--secret-file: %w", err)
		}
		where = "--secret-file: " + file
	}
	all, err := splitSecrets(text)
	if err != nil {
		return nil, usage("%s %w", where, err)
	}
	if file != "" && len(all) == 0 {
		return nil, usage("%s is empty", where)
	}
	return all, nil
}

// generated matches what 'dlnode secret' and 'openssl rand -hex' print.
var generated = regexp.MustCompile(`^[0-9a-f]{32,}$`)

// splitSecrets returns the lines of a text if all are generated secrets. Any other text is one secret as a whole, such as a key with
// its first line "-----BEGIN PRIVATE KEY-----", which everybody knows.
func splitSecrets(text []byte) ([][]byte, error) {
	text = bytes.TrimSpace(text)
	lines := slices.Collect(bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }))
	known := 0
	for _, line := range lines {
		if generated.Match(line) {
			known++
		}
	}
	switch {
	case len(text) == 0:
		return nil, nil
	case known == len(lines):
		return lines, nil
	case known > 0:
		return nil, errors.New("has several lines, and not each is a secret that 'dlnode secret' has printed")
	}
	return [][]byte{text}, nil
}

// secretTLS returns the configuration for calls to and from processes with these secrets, nil without secrets.
func secretTLS(secrets [][]byte) (*tls.Config, error) {
	if len(secrets) == 0 {
		return nil, nil
	}
	return mutualtls.Config(secrets...)
}

// A secret below one of these limits can be guessed: everybody who reaches a port of a node can try a guess without asking again.
const (
	leastSecretBytes = 20
	leastCharacters  = 8 // different ones
)

// warnWeak logs a warning about each secret that can be guessed.
func warnWeak(log *slog.Logger, secrets [][]byte) {
	for _, s := range secrets {
		different := map[byte]bool{}
		for _, c := range s {
			different[c] = true
		}
		if len(s) < leastSecretBytes || len(different) < leastCharacters {
			log.Warn("the secret can be guessed: 'dlnode secret' makes a good one", "characters", len(s), "different", len(different))
		}
	}
}

// warnReadable logs a warning if every user of the machine can read the file with the secret.
func warnReadable(log *slog.Logger, file string) {
	if info, err := os.Stat(file); err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o004 != 0 {
		log.Warn("every user of this machine can read the secret: chmod 600 "+file, "mode", info.Mode().Perm())
	}
}
