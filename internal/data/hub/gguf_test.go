package hub

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/retry"
)

func TestATypeSelectsOneGGUFFile(t *testing.T) {
	m := newMock(t)
	m.files = map[string]string{
		"tiny-q4_k_m.gguf": "four", "tiny-BF16.gguf": "brain", "tiny-F16.gguf": "half", "mmproj-F16.gguf": "vision",
		"Q8_0/tiny-Q8_0-00001-of-00002.gguf": "first", "Q8_0/tiny-Q8_0-00002-of-00002.gguf": "second", "a-Q6_K.gguf": "a", "b-Q6_K.gguf": "b",
		"tiny-Q8_0.gguf": "whole", "mtp-tiny-Q4_0.gguf": "draft", "tiny-Q4_0-imat.gguf": "zero", "tiny_q5_0.gguf": "five",
	}
	for fileType, want := range map[string][]string{
		"Q6_K": {"a"}, "tiny-Q8_0.gguf": {"whole"}, "Q4_0": {"zero"}, "Q5_0": {"five"},
		"Q4_K_M": {"four"}, "F16": {"half"}, "Q8_0": {"first", "second"}, "b-Q6_K": {"b"},
	} {
		model := mustLoad(t, name+":"+fileType)
		content, err := os.ReadFile(model.GGUF)
		if downloads := m.take("/resolve/"); err != nil || string(content) != want[0] || len(downloads) != len(want) {
			t.Errorf("%s: got %q (%v) after the downloads %v", fileType, content, err, downloads)
		}
		if again := mustLoad(t, model.Name); again.GGUF != model.GGUF || again.IsLocal() || len(m.take("")) > 0 {
			t.Errorf("%s is another file, or needs the network", model.Name)
		}
	}
	wantError(t, name+":Q4_K", "no file has the type Q4_K")
}

func TestModelsThatAreNamedLikeCompanionsAreListed(t *testing.T) {
	newMock(t).files = map[string]string{"tiny-imatrix-Q4_K_M.gguf": "four", "mmproj-F16.gguf": "vision"}
	wantError(t, name+":Q4_K", "the repository has tiny-imatrix-Q4_K_M.gguf")
	wantError(t, name, "(it has tiny-imatrix-Q4_K_M.gguf)")
}

func TestARemoteFileIsReadAtAnyOffsetEvenWithoutRanges(t *testing.T) {
	t.Parallel()
	const content = "0123456789"
	for _, status := range []int{http.StatusOK, http.StatusPartialContent} {
		requests := 0
		f := &remoteFile{get: func(from int64) (*http.Response, error) {
			requests++
			if status == http.StatusOK {
				from = 0
			}
			return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(content[from:]))}, nil
		}}
		got := make([]byte, 2)
		for _, at := range []int64{0, 2, 7} {
			if _, err := f.ReadAt(got, at); err != nil || string(got) != content[at:at+2] {
				t.Errorf("status %d: got %q (%v) at %d", status, got, err, at)
			}
		}
		if _, err := f.ReadAt(got, 9); !retry.IsTransient(err) || requests != 2 {
			t.Errorf("status %d: got %v beyond the end, after %d requests", status, err, requests)
		}
	}
}
