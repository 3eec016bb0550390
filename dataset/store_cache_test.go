package dataset

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// folderCase is a spec of the folder dir, with a valid file that the folder lacks.
type folderCase struct {
	spec      Spec
	dir, name string
	content   []byte
}

func everyFolder(t *testing.T) []folderCase {
	images, chats := smallImages(writeTree(t, photos(t))), chatsOf(t, chatLines(3), 64)
	text, corpus, pattern := []byte(prose(1, 500)), newCorpus(), newCorpus()
	corpus.Path = writeTree(t, map[string][]byte{"a.txt": text})
	books := writeTree(t, map[string][]byte{"books/a.txt": text})
	pattern.Path = filepath.Join(books, "*", "*.txt")
	return []folderCase{
		{images, images.Path, "red/new.png", asPNG(t, 2, 2, "ff0000")},
		{chats, chats.Path, "train-2.jsonl", chatLines(1)},
		{corpus, corpus.Path, "b.txt", text},
		{pattern, books, "books/b.txt", text},
	}
}

// cacheAfter opens and closes a dataset, and returns the entries of the cache.
func cacheAfter(t *testing.T, spec Spec, env Env) []string {
	t.Helper()
	train, test, err := Open(t.Context(), spec, env)
	must(t, errors.Join(err, Close(train, test)))
	entries, err := filepath.Glob(filepath.Join(env.CacheDir, "decoded", "*"))
	must(t, err)
	return entries
}

// The test is not parallel, since a child process of another test would inherit its locks for a moment.
func TestOnlyOutdatedAndUnusedCopiesAreRemoved(t *testing.T) {
	if _, err := files.LockShared("missing"); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this system has no advisory locks")
	}
	env := Env{CacheDir: t.TempDir()}
	for others, c := range everyFolder(t) {
		expect := func(when string, want int) {
			if got := len(cacheAfter(t, c.spec, env)) - others; got != want {
				t.Fatalf("%s %s: %d copies, want %d", c.name, when, got, want)
			}
		}
		expect("is missing", 1)
		path := filepath.Join(c.dir, c.name)
		writeFile(t, path, c.content)
		expect("is added", 1)
		inUse, _, err := Open(t.Context(), c.spec, env)
		must(t, err)
		writeFile(t, path, bytes.Repeat(c.content, 2))
		expect("is edited while in use", 2)
		must(t, Close(inUse))
		writeFile(t, path, bytes.Repeat(c.content, 3))
		expect("is edited again", 1)
	}
}

func TestJobsKeepTheirCopiesOfAnUnchangedFile(t *testing.T) {
	t.Parallel()
	spec, env := chatsOf(t, chatLines(4), 64), Env{CacheDir: t.TempDir()}
	cacheAfter(t, spec, env)
	spec.SequenceLength, spec.TestSplit = 80, 0.5
	if got := cacheAfter(t, spec, env); len(got) != 2 {
		t.Errorf("the cache has %q, want 2 entries", got)
	}
}

func TestAnAddedFileIsReportedDespiteTheCache(t *testing.T) {
	t.Parallel()
	spec, env := chatsOf(t, chatLines(12), 64), Env{CacheDir: t.TempDir()}
	cacheAfter(t, spec, env)
	added := filepath.Join(spec.Path, "december.jsonl")
	writeFile(t, added, chatLines(9))
	const suggested = "train-december.jsonl"
	d, _ := opened(t, spec, env)
	if !slices.ContainsFunc(Notes(d), func(n Note) bool { return n.Warning && strings.Contains(n.Text, suggested) }) {
		t.Errorf("no warning in %v", Notes(d))
	}
	must(t, os.Rename(added, filepath.Join(spec.Path, suggested)))
	if d, _ = opened(t, spec, env); d.Len() != 21 {
		t.Errorf("%d samples after renaming, want 21", d.Len())
	}
}

const journalStart = `{"t":"open","step":0}`

func TestArtifactsDoNotChangeTheCacheKey(t *testing.T) {
	t.Parallel()
	image := append(asPNG(t, 2, 2, "ffffff"), make([]byte, 10_000)...)
	for _, c := range everyFolder(t) {
		env := Env{CacheDir: filepath.Join(c.dir, "cache")}
		before := cacheAfter(t, c.spec, env)
		must(t, Pack(t.Context(), c.spec, env, filepath.Join(c.dir, "copy")))
		for name, content := range map[string]string{
			"tries/first/journal.jsonl": journalStart, "tries/first/curves.png": string(image),
			"journal.jsonl": journalStart, "about.json": "{}", "runs/.keep": "",
			"tuned/model.safetensors": "", "tuned/config.json": "{}", "tuned/vocab.txt": "a", "model.onnx": "",
			"job.yaml": "name: a\ndata: mnist", "red/plot.png": string(artifact.MarkPNG(image)),
		} {
			writeFile(t, filepath.Join(c.dir, name), []byte(content))
		}
		if after := cacheAfter(t, c.spec, env); !slices.Equal(before, after) {
			t.Errorf("%s: the cache has %q, want %q", c.spec.Kind(), after, before)
		}
	}
}

func TestRunsIsAClassOnlyIfItHasSamples(t *testing.T) {
	t.Parallel()
	const older = numerics.V4 + 1
	for _, c := range []struct {
		images  string
		version int
		want    string
	}{
		{"runs/a/curves.png", 0, "12 [blue red]"},
		{"runs/a/curves.png runs/1.png", 0, "13 [blue red runs]"},
		{"runs/a/curves.png", older, "13 [blue red runs]"},
		{"", older, "12 [blue red]"},
	} {
		tree := photos(t)
		tree["runs/a/journal.jsonl"] = []byte(journalStart)
		for name := range strings.FieldsSeq(c.images) {
			tree[name] = asPNG(t, 2, 2, "ffffff")
		}
		d, _ := opened(t, smallImages(writeTree(t, tree)), Env{CacheDir: t.TempDir(), Numerics: c.version})
		if got := fmt.Sprint(d.Len(), d.Info().ClassNames); got != c.want {
			t.Errorf("%q, numerics %d: %s, want %s", c.images, c.version, got, c.want)
		}
	}
}
