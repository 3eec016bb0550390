package locate

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
)

func TestAGGUFFileIsDownloadedOnlyIfItsHeaderIsSupported(t *testing.T) {
	valid, err := os.ReadFile("../../family/testdata/llama-quantized/model.gguf")
	if err != nil {
		t.Fatal(err)
	}
	for want, file := range map[string][]byte{
		"":                     valid,
		`architecture "mamba"`: bytes.ReplaceAll(valid, []byte("llama"), []byte("mamba")),
		`tokenizer "rwkv"`:     bytes.ReplaceAll(valid, []byte("gpt2"), []byte("rwkv")),
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/tree/") {
				fmt.Fprintf(w, `[{"type": "file", "path": "a-Q4_0.gguf", "size": %d, "lfs": {"oid": "%x", "size": %[1]d}}]`, len(file), sha256.Sum256(file))
			} else {
				http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(file))
			}
		}))
		t.Cleanup(server.Close)
		cache := t.TempDir()
		for key, value := range map[string]string{"HF_ENDPOINT": server.URL, "HF_HUB_CACHE": cache, "HF_HUB_OFFLINE": "0", "HF_HUB_DISABLE_IMPLICIT_TOKEN": "1"} {
			t.Setenv(key, value)
		}
		_, err := Model(t.Context(), "acme/tiny:Q4_0@"+strings.Repeat("0", 40), dataset.Env{CacheDir: t.TempDir()})
		blobs, _ := filepath.Glob(filepath.Join(cache, "*", "blobs", "*")) // the pattern is valid
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || blobs != nil) {
			t.Errorf("got %v and the downloads %v, want %q", err, blobs, want)
		}
	}
}
