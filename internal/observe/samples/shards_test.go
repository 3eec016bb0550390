package samples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/observe"
)

func TestWithRemoteShardsOnlyTheFirstSamplesAreShown(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "packed")
	spec := &dataset.Synthetic{Samples: 2000, TestSamples: 1, Features: 12, Classes: 3}
	if err := dataset.Pack(t.Context(), spec, dataset.Env{}, dir); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	_, model, _ := strings.Cut(strings.TrimSpace(small), "\n")
	isLater := func(p observe.Prediction) bool {
		i, err := strconv.Atoi(p.Sample)
		return err != nil || i >= drawn
	}
	for _, shuffle := range []string{"global", "shards"} {
		text := fmt.Sprintf("data: {packed: {path: %q}}\nshuffle: %s\n%s\n%s", server.URL, shuffle, model, settings)
		got := record(t, t.TempDir(), taskOf(t, "", text)).Samples.Samples
		if len(got) != shown || slices.ContainsFunc(got, isLater) != (shuffle == "global") {
			t.Errorf("shuffle: %s shows %+v", shuffle, got)
		}
	}
}
