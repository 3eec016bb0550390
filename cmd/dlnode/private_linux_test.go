package main

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// recordMark is a part of each record of newNotes. It has spaces, and so is in no vocabulary.
const recordMark = "reports pain since"

// newNotes returns a workplace with a private table of texts, and the job notes.yaml for it.
func newNotes(t *testing.T) workplace {
	w := workplace{t, t.TempDir()}
	table := "note,urgent\n"
	for i := range 40 {
		table += fmt.Sprintf("%s day %d,%d\n", recordMark, i, i%2)
	}
	check(t, os.WriteFile(w.path("notes.csv"), []byte(table), 0o600))
	writeFile(t, w.dir, "notes.yaml", notesJob("text_csv: {path: notes.csv, text: note, label: urgent, maxlen: 5}"))
	return w
}

func notesJob(data string) string {
	return "data: {" + data + `}
model: [{embedding: {input_dim: 60, output_dim: 2}}, flatten, {dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
validation: {split: 0.2}
epochs: 1
`
}

// openFiles returns the files at or below some names that other users can read.
func (w workplace) openFiles(names ...string) (open []string) {
	for _, name := range names {
		check(w.t, filepath.Walk(w.path(name), func(path string, info fs.FileInfo, err error) error {
			switch {
			case err != nil:
				return err
			case info.IsDir() && info.Mode()&0o011 == 0:
				return fs.SkipDir
			case !info.IsDir() && info.Mode()&0o044 != 0 && info.Size() > 0:
				open = append(open, path)
			}
			return nil
		}))
	}
	return open
}

func TestRunsAndCopiesOfAPrivateTableArePrivate(t *testing.T) {
	t.Parallel()
	w := newNotes(t)
	check(t, os.Mkdir(w.path("prepared"), 0o755))
	check(t, os.Mkdir(w.path("opened"), 0o755))
	for _, command := range []string{
		"train notes.yaml --threads 1 --dir trained",
		"train notes.yaml --threads 1 --dir prepared",
		"train notes.yaml --shared --dir shared" + quickly,
		"launch notes.yaml -n 1 --dir launched" + quickly,
		"launch notes.yaml -n 1 --dir opened" + quickly,
		"data pack notes.yaml packed",
		"predict trained notes.csv --keep note --output predicted.csv",
	} {
		w.must(strings.Fields(command)...)
	}
	open := w.openFiles("cache", "trained", "shared", "launched", "packed", "predicted.csv",
		"prepared/samples.json", "prepared/checkpoints", "opened/logs", "opened/node-1", "opened/checkpoints")
	if open != nil {
		t.Errorf("other users can read %q", open)
	}

	check(t, os.Chmod(w.path("notes.csv"), 0o644))
	w.must(strings.Fields("data pack notes.yaml public")...)
	w.must(strings.Fields("predict trained notes.csv --output public.csv")...)
	followsUmask := w.openFiles("notes.yaml") != nil
	if followsUmask && (w.openFiles("public") == nil || w.openFiles("public.csv") == nil) {
		t.Error("the copies of a public table are private")
	}
	w.must(strings.Fields("predict trained notes.csv --output predicted.csv")...)
	if w.openFiles("predicted.csv") != nil {
		t.Error("a public output has replaced a private one")
	}
}

func TestAnArchiveHasNeitherRecordsNorPasswords(t *testing.T) {
	t.Parallel()
	w := newNotes(t)
	w.must("data", "pack", "notes.yaml", "packed")
	server := httptest.NewServer(http.FileServer(http.Dir(w.dir)))
	defer server.Close()
	address := strings.Replace(server.URL, "://", "://ann:hunter2@", 1)
	writeFile(t, w.dir, "web.yaml", notesJob("packed: {path: '"+address+"/packed'}"))
	w.must(strings.Fields("train web.yaml --threads 1 --dir run")...)
	w.must(strings.Fields("predict run notes.csv --column note --keep note --output run/predicted.csv")...)
	archive := w.must("checkpoint", "tar", "--run", "run")
	for text, want := range map[string]bool{recordMark: false, "hunter2": false, "job-as-started.yaml": true} {
		if strings.Contains(archive, text) != want {
			t.Errorf("the archive has %q: %t", text, !want)
		}
	}
	if open := w.openFiles("cache"); open != nil {
		t.Errorf("other users can read %q", open)
	}

	writeFile(t, w.dir, "web.yaml", notesJob("packed: {path: '"+address+"/missing'}"))
	_, stderr, _ := w.try(strings.Fields("run web.yaml --events --dir other")...)
	if !strings.Contains(stderr, "/missing") || strings.Contains(stderr, "hunter2") {
		t.Errorf("got the error %s", stderr)
	}
}

func TestAnOutputReplacesNothingThatIsNeeded(t *testing.T) {
	t.Parallel()
	w := newNotes(t)
	check(t, os.Mkdir(w.path("table"), 0o755))
	check(t, os.Link(w.path("notes.csv"), w.path("table/part.csv")))
	const data = "text_csv: {path: table, text: note, label: urgent, maxlen: 5}"
	writeFile(t, w.dir, "notes.yaml", notesJob(data))
	writeFile(t, w.dir, "new.csv", "note\nmild pain\n")
	w.must(strings.Fields("train notes.yaml --dir run" + quickly)...)
	search := strings.Replace(notesJob(data), "output_dim: 2", "output_dim: {values: [2, 3]}", 1)
	writeFile(t, w.dir, "search.yaml", search+"tune: {trials: 1}\n")
	w.must(strings.Fields("tune search.yaml --dir search")...)
	models, err := filepath.Glob(w.path("run/checkpoints/*/*/model.safetensors"))
	check(t, err)
	check(t, os.CopyFS(w.path("pulled"), os.DirFS(filepath.Dir(models[0]))))
	check(t, os.Mkdir(w.path("texts"), 0o755))
	writeFile(t, w.dir, "texts/a.md", "mild pain\n")
	for _, args := range [][]string{
		{"predict", "run", "new.csv", "--output", "table/part.csv"},
		{"predict", "run", "new.csv", "--output", "table/more.csv"},
		{"predict", filepath.Dir(models[0]), "new.csv", "--output", "table/part.csv"},
		{"predict", "run", "new.csv", "--output", "run/journal.jsonl"},
		{"predict", "search", "new.csv", "--output", "table/part.csv"},
		{"export", "run", models[0]},
		{"export", "run", "pulled/model.safetensors"},
		{"tokenizer", "train", "texts", "--output", "texts/a.md"},
		{"tokenizer", "train", "new.csv", "--output", "new.csv"},
		{"job", "eval", "notes.yaml", "--outputs", "notes.yaml"},
		{"data", "show", "notes.yaml", "--sheet", "table/part.csv"},
	} {
		if _, stderr, code := w.try(args...); code != codeUsage || !strings.Contains(stderr, " would be") {
			t.Errorf("dlnode %q: exit code %d\n%s", args, code, stderr)
		}
	}
	for range 2 { // earlier outputs are replaced
		w.must("predict", "run", "new.csv", "--output", "run/predicted.csv")
		w.must("export", "run", "run/model.safetensors")
	}
}
