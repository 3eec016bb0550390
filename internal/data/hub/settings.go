package hub

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// settings holds the values of huggingface_hub's environment variables.
type settings struct {
	cache    string
	endpoint *url.URL
	token    string // empty for anonymous requests
	offline  bool
	timeout  time.Duration // a request fails after this long without data
}

// readSettings reads the environment and the token file. See
// https://huggingface.co/docs/huggingface_hub/package_reference/environment_variables.
func readSettings() (settings, error) {
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), "~/.cache"), "huggingface"))
	cache, err := expandHome(cmp.Or(os.Getenv("HF_HUB_CACHE"), os.Getenv("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub")))
	if err != nil {
		return settings{}, fmt.Errorf("cannot locate the Hugging Face cache; set HF_HOME: %w", err)
	}
	s := settings{cache: cache, timeout: 30 * time.Second}
	s.offline = slices.Contains([]string{"1", "ON", "YES", "TRUE"}, strings.ToUpper(os.Getenv("HF_HUB_OFFLINE")))
	if seconds, err := strconv.ParseInt(os.Getenv("HF_HUB_DOWNLOAD_TIMEOUT"), 10, 32); err == nil && seconds > 0 {
		s.timeout = time.Duration(seconds) * time.Second
	}
	endpoint := cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co")
	if s.endpoint, err = url.Parse(endpoint); err != nil || s.endpoint.Host == "" {
		return settings{}, fmt.Errorf("HF_ENDPOINT: got %q, want a URL such as https://huggingface.co", endpoint)
	}
	if s.token = strings.TrimSpace(os.Getenv("HF_TOKEN")); s.token == "" {
		s.token, err = readToken(cmp.Or(os.Getenv("HF_TOKEN_PATH"), filepath.Join(home, "token")))
	}
	return s, err
}

// readToken returns the token that `hf auth login` has stored, or "" if there is none.
func readToken(path string) (string, error) {
	path, err := expandHome(path)
	if err != nil {
		return "", nil // without a home directory, there is no token file in it
	}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("reading the Hugging Face token: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// expandHome returns an absolute path, in which a leading ~ is replaced with the home directory.
func expandHome(path string) (string, error) {
	rest, ok := strings.CutPrefix(filepath.ToSlash(path), "~/")
	if !ok {
		return filepath.Abs(path)
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, rest), err
}
