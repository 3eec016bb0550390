package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// annex moves each file at or below a name into the store of the workplace, and leaves a link, as git annex add does.
func (w workplace) annex(name string) {
	check(w.t, filepath.WalkDir(w.path(name), func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		check(w.t, err)
		key := fmt.Sprintf("SHA256-s%d--%x", len(content), sha256.Sum256(content))
		object := w.path(".git/annex/objects/Xk/7p/" + key + "/" + key)
		text, err := filepath.Rel(filepath.Dir(path), object)
		check(w.t, errors.Join(err, os.MkdirAll(filepath.Dir(object), 0o777)))
		return errors.Join(os.Rename(path, object), os.Symlink(text, path))
	}))
}

// mustKeepObjects runs a command that must succeed without changing the store, and returns its standard output.
func (w workplace) mustKeepObjects(command string) string {
	w.t.Helper()
	before := contentsOf(w.t, w.path(".git"))
	stdout := w.must(strings.Fields(command)...)
	if !maps.Equal(before, contentsOf(w.t, w.path(".git"))) {
		w.t.Fatalf("dlnode %s has changed the annex", command)
	}
	return stdout
}

func TestEveryCommandWorksOnAnnexedFiles(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, foreign := range foreignDirs {
		t.Run(foreign.dir, func(t *testing.T) {
			t.Parallel()
			w := newWorkplace(t)
			if foreign.make != "" {
				w.must(strings.Fields(foreign.make)...)
			}
			for _, command := range foreign.uses {
				if command != "status sent" { // it fails unless a node is running
					w.annex(foreign.dir)
					w.mustKeepObjects(command)
				}
			}
		})
	}
}

func TestAnAnnexedRunIsResumedAndArchived(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	w.must(strings.Fields("train rows.yaml --dir sent" + quickly)...)
	journal, err := os.ReadFile(w.path("sent/journal.jsonl"))
	check(t, err)
	w.annex("sent")
	w.mustKeepObjects("train longer.yaml --dir sent" + quickly)
	longer, err := os.ReadFile(w.path("sent/journal.jsonl"))
	if len(longer) <= len(journal) || !strings.HasPrefix(string(longer), string(journal)) {
		t.Errorf("the journal does not continue the annexed one: %v\n%s", err, longer)
	}
	w.annex("sent")
	writeFile(t, w.path("sent"), "nodes.json", "the addresses of this machine")
	check(t, os.Symlink("nodes.json", w.path("sent/notes.txt")))
	archive := w.mustKeepObjects("checkpoint tar --run sent")
	if strings.Contains(archive, "the addresses of this machine") {
		t.Error("a link has brought an omitted file into the archive")
	}
	if !strings.Contains(archive, "/model.safetensors\x00") || strings.Contains(archive, "SHA256-s") {
		t.Errorf("the archive lacks the model, or has the name of an object (%d bytes)", len(archive))
	}
}

// drop deletes the objects of the links in a directory, as git annex drop does.
func (w workplace) drop(dir string, names ...string) {
	for _, name := range names {
		object, err := files.Resolve(filepath.Join(dir, name))
		check(w.t, errors.Join(err, os.Remove(object)))
	}
}

// A clone of a repository has the links of all checkpoints, but often the content of only some.
func TestACheckpointWithoutItsContentIsNotTakenForCorrupt(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	w.must(strings.Fields("train rows.yaml --dir sent" + quickly)...)
	w.must(strings.Fields("train longer.yaml --dir sent" + quickly)...)
	w.annex("sent")
	models, err := filepath.Glob(w.path("sent/checkpoints/*/*/model.safetensors"))
	if err != nil || len(models) < 2 {
		t.Fatalf("the models are %q (%v)", models, err)
	}
	slices.SortFunc(models, func(a, b string) int {
		return strings.Compare(filepath.Base(filepath.Dir(a)), filepath.Base(filepath.Dir(b)))
	})
	w.drop(filepath.Dir(models[0]), "model.safetensors", "manifest.json")
	for _, command := range []string{"eval sent", "checkpoint ls sent", "train longer.yaml --dir sent" + quickly} {
		w.must(strings.Fields(command)...)
	}

	if list := w.must("checkpoint", "ls", "sent"); !strings.Contains(list, "\nmissing: ") {
		t.Errorf("the list of checkpoints is:\n%s", list)
	}

	w.drop(filepath.Dir(models[len(models)-1]), "model.safetensors")
	w.annex("sent/journal.jsonl")
	w.drop(w.path("sent"), "journal.jsonl")
	for _, command := range []string{"eval sent", "explain sent", "train longer.yaml --dir sent" + quickly} {
		_, stderr, code := w.try(strings.Fields(command)...)
		if code == codeDone || !strings.Contains(stderr, "git annex get") || !files.IsLink(models[len(models)-1]) {
			t.Errorf("dlnode %s: exit code %d: %s", command, code, stderr)
		}
	}
}

func TestAnExportHasOnlyTheAnnexedLicenseOfItsOwnModel(t *testing.T) {
	t.Parallel()
	w, other := newWorkplace(t), workplace{t, t.TempDir()}
	writeFile(t, other.dir, "letter", "private")
	other.annex("letter")
	object, err := files.Resolve(other.path("letter"))
	check(t, err)
	w.annex("base")
	w.mustKeepObjects("train" + tinyChats)
	w.mustKeepObjects("export runs/chats out/")
	if license, err := os.ReadFile(w.path("out/LICENSE")); string(license) != "the license\n" {
		t.Errorf("the exported license is %q: %v", license, err)
	}
	for _, target := range []string{object, other.path("letter")} {
		check(t, errors.Join(os.Remove(w.path("base/LICENSE")), os.Symlink(target, w.path("base/LICENSE"))))
		out := t.TempDir()
		_, stderr, code := w.try("export", "runs/chats", out+"/")
		if code != codeDone || files.Exists(filepath.Join(out, "LICENSE")) || !strings.Contains(stderr, "leads out") {
			t.Errorf("a link to %s: exit code %d: %s", target, code, stderr)
		}
	}
}

func TestAnOutputReplacesALinkToAnObject(t *testing.T) {
	t.Parallel()
	w := workplace{t, t.TempDir()}
	writeFile(t, w.dir, "grid.png", "old")
	w.annex("grid.png")
	before := contentsOf(t, w.path(".git"))
	check(t, writeInPlace(w.path("grid.png"), []byte("new")))
	if files.IsLink(w.path("grid.png")) || !maps.Equal(before, contentsOf(t, w.path(".git"))) {
		t.Error("the output was written through the link")
	}
}
