package hub

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestOnlyAModelThatAnyoneCanDownloadIsPublic(t *testing.T) {
	// Each answer is for an anonymous user. An empty one is a refusal.
	answers := map[string]bool{
		`{"gated": false}`: true, `{"gated": "manual"}`: false, `{"private": true}`: false, "": false,
	}
	for answer, want := range answers {
		m := newMock(t)
		t.Setenv("HF_TOKEN", "good")
		m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get("Authorization") != "" || "http://"+r.Host == m.cdn.URL {
				return false
			}
			if answer == "" {
				w.WriteHeader(http.StatusUnauthorized)
			}
			fmt.Fprint(w, answer)
			return true
		}
		if got := IsPublic(t.Context(), name+"@"+commit); got != want {
			t.Errorf("with the answer %q, the model is public: %t", answer, got)
		}
		info, err := os.Stat(filepath.Join(mustLoad(t, name).Dir, shard1))
		if err != nil {
			t.Fatal(err)
		}
		if !want && info.Mode()&0o077 != 0 && runtime.GOOS != "windows" {
			t.Errorf("with the answer %q, the weights have the mode %v", answer, info.Mode())
		}
	}
}

func TestALocalModelIsNotPublic(t *testing.T) {
	m := newMock(t)
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(name, 0o777); err != nil {
		t.Fatal(err)
	}
	for _, local := range []string{name, "model.gguf", "ollama:tiny"} {
		if IsPublic(t.Context(), local) || len(m.take("")) > 0 {
			t.Errorf("%s is public, or its name was sent to the Hub", local)
		}
	}
}
