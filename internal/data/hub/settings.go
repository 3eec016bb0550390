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
	timeout  time.Duration // a download fails after this long without data
	apiWait  time.Duration // likewise, any other request
	retries  int           // of a request with a transient failure

	firstPause time.Duration // before the first retry; it doubles for each further one
}

// readSettings reads the environment and the token file. See
// https://huggingface.co/docs/huggingface_hub/package_reference/environment_variables.
func readSettings() (settings, error) {
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), "~/.cache"), "huggingface"))
	cache, err := expandHome(cmp.Or(os.Getenv("HF_HUB_CACHE"), os.Getenv("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub")))
	if err != nil {
		return settings{}, fmt.Errorf("cannot locate the Hugging Face cache; set HF_HOME: %w", err)
	}
	s := settings{cache: cache, timeout: timeout("HF_HUB_DOWNLOAD_TIMEOUT"), apiWait: timeout("HF_HUB_ETAG_TIMEOUT"), retries: 5}
	s.firstPause = time.Second
	s.offline = isTrue(cmp.Or(os.Getenv("HF_HUB_OFFLINE"), os.Getenv("TRANSFORMERS_OFFLINE")))
	endpoint := cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co")
	if s.endpoint, err = url.Parse(endpoint); err != nil || s.endpoint.Host == "" {
		return settings{}, fmt.Errorf("HF_ENDPOINT: got %q, want a URL such as https://huggingface.co", endpoint)
	}
	if isTrue(os.Getenv("HF_HUB_DISABLE_IMPLICIT_TOKEN")) {
		return s, nil
	}
	if s.token = strings.TrimSpace(cmp.Or(os.Getenv("HF_TOKEN"), os.Getenv("HUGGING_FACE_HUB_TOKEN"))); s.token == "" {
		s.token, err = readToken(cmp.Or(os.Getenv("HF_TOKEN_PATH"), filepath.Join(home, "token")))
	}
	return s, err
}

func isTrue(value string) bool {
	return slices.Contains([]string{"1", "ON", "YES", "TRUE"}, strings.ToUpper(value))
}

// timeout reads a variable that holds seconds.
func timeout(variable string) time.Duration {
	if seconds, err := strconv.ParseInt(os.Getenv(variable), 10, 32); err == nil && seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	return 30 * time.Second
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

// ollamaStores returns the directories in which Ollama may keep its models.
func ollamaStores() []string {
	const serviceStore = "/usr/share/ollama/.ollama/models" // of the service that Ollama's installer sets up on Linux
	if dir := os.Getenv("OLLAMA_MODELS"); dir != "" {
		return []string{dir}
	}
	if own, err := expandHome("~/.ollama/models"); err == nil { // a user may have no home directory
		return []string{own, serviceStore}
	}
	return []string{serviceStore}
}
