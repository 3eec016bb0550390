package secret

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

func TestShortAndRepetitiveSecretsAreWeak(t *testing.T) {
	t.Parallel()
	for text, weak := range map[string]bool{
		"hunter2":                    true,
		"abcdefghijklmnopqrs":        true,
		"abcdefghijklmnopqrst":       false,
		strings.Repeat("abcdefg", 9): true,
		string(New()):                false,
	} {
		if err := CheckStrong("a port", [][]byte{New(), []byte(text)}); errors.Is(err, ErrWeak) != weak {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestProcessesThatStartTogetherGetOneLocalSecret(t *testing.T) {
	t.Parallel()
	paths := []string{filepath.Join(t.TempDir(), "config", "local-secret")}
	if found := find(paths); found != nil {
		t.Fatalf("found %q before it was generated", found)
	}
	secrets := make([][]byte, 8)
	var started sync.WaitGroup
	for i := range secrets {
		started.Go(func() {
			var err error
			if secrets[i], err = local(paths); err != nil {
				t.Error(err)
			}
		})
	}
	started.Wait()
	for _, secret := range secrets {
		if IsWeak(secret) || !bytes.Equal(secret, find(paths)) {
			t.Errorf("got %q, but the file has %q", secret, find(paths))
		}
	}
}

func TestAUserWithoutAHomeDirectoryHasALocalSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "home"), nil, 0o600) // no directory can be created below a file
	paths := []string{filepath.Join(dir, "home", "local-secret"), filepath.Join(dir, "temporary")}
	if secret, err := local(paths); err != nil || !bytes.Equal(secret, find(paths[1:])) {
		t.Errorf("%q, %v", secret, err)
	}
	if _, err := local(paths[:1]); err == nil || !strings.Contains(err.Error(), "DLNODE_SECRET") {
		t.Errorf("without any place: %v", err)
	}
}

func TestALocalSecretThatOthersMayKnowIsNotUsed(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("files have no modes")
	}
	dir := t.TempDir()
	readable, empty, link := filepath.Join(dir, "readable"), filepath.Join(dir, "empty"), filepath.Join(dir, "link")
	write(t, readable, New(), 0o644)
	write(t, empty, nil, 0o600)
	if err := os.Symlink(readable, link); err != nil {
		t.Fatal(err)
	}
	if secret, err := local([]string{readable, empty, link}); err == nil {
		t.Errorf("got %q", secret)
	}
}

func write(t *testing.T, path string, text []byte, mode os.FileMode) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, text, mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}
