package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// A workplace is a working directory in which a test runs dlnode.
type workplace struct {
	t   *testing.T
	dir string
}

// crashed matches the output of a program that has crashed, or has caught a panic.
var crashed = regexp.MustCompile(`(?m)^(fatal error|panic:|goroutine \d)|This is a bug`)

// try runs a command, which may fail, but must neither hang nor crash.
func (w workplace) try(args ...string) (stdout, stderr string, code int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer cancel()
	var out, errOut strings.Builder
	c := exec.CommandContext(ctx, "dlnode", args...)
	c.Dir, c.Stdout, c.Stderr, c.WaitDelay = w.dir, &out, &errOut, time.Second
	c.Env = append(os.Environ(), "DLNODE_DATA=cache", "HF_HOME=hf", "HF_HUB_OFFLINE=1", "GORACE=atexit_sleep_ms=0")
	c.Env = append(c.Env, "GOGC=400") // thousands of commands would each collect garbage while they start
	err := c.Run()
	if code = c.ProcessState.ExitCode(); code < 0 || code > codeExpelled || crashed.MatchString(errOut.String()) {
		w.t.Fatalf("dlnode %q hangs or crashes: %v\n%.2000s", args, err, &errOut)
	}
	return out.String(), errOut.String(), code
}

// must runs a command that must succeed, and returns its standard output.
func (w workplace) must(args ...string) string {
	w.t.Helper()
	stdout, stderr, code := w.try(args...)
	if code != codeDone {
		w.t.Fatalf("dlnode %q: exit code %d\n%s", args, code, stderr)
	}
	return stdout
}

func (w workplace) path(name string) string { return filepath.Join(w.dir, name) }

// addModel copies one of the tiny published models.
func (w workplace) addModel(model, name string) {
	check(w.t, os.CopyFS(w.path(name), os.DirFS("../../internal/family/testdata/"+model)))
}

// clone returns a copy of the workplace.
func (w workplace) clone(t *testing.T) workplace {
	clone := workplace{t, t.TempDir()}
	check(t, os.CopyFS(clone.dir, os.DirFS(w.dir)))
	return clone
}

const (
	quickly    = " --threads 1 --http off"
	tinyChats  = " chats.csv --from ./base --epochs 1 --max-length 32" + quickly
	tinyTables = "data: {csv: {path: rows.csv, target: y}}\nmodel: [dense: {units: 2, activation: softmax}]\n" +
		"loss: sparse_categorical_crossentropy\nvalidation: 0.25\nbatch: {global: 8, microbatch: 4}\n"
)

// newWorkplace returns a workplace with a language model, an encoder, their data, and jobs for a table.
func newWorkplace(t *testing.T) workplace {
	w := workplace{t, t.TempDir()}
	w.addModel("llama", "base")
	w.addModel("sentences", "encoder")
	chats := "prompt,completion\n"
	for i := range 24 {
		chats += fmt.Sprintf("%c %c,%[2]c %[1]c\n", 'a'+i%4, 'g'+i/4)
	}
	for name, text := range map[string]string{
		"base/LICENSE": "the license\n", "chats.csv": chats, "texts.txt": "a b\n",
		"rows.csv":    "x,y\n" + strings.Repeat("1,a\n2,b\n3,a\n4,b\n", 8),
		"rows.yaml":   tinyTables + "epochs: 1\n",
		"longer.yaml": tinyTables + "epochs: 2\n",
		"search.yaml": tinyTables + "epochs: 1\noptimizer: {sgd: {learning_rate: {choice: [0.1, 0.2]}}}\ntune: {trials: 1}\n",
	} {
		writeFile(t, w.dir, name, text)
	}
	return w
}

// foreignDirs lists directories that may come from someone else, with the command that makes each and those that use
// it.
var foreignDirs = []struct {
	dir, make string
	uses      []string
}{
	{"sent", "train rows.yaml --dir sent --tensorboard" + quickly, []string{
		"eval sent", "train longer.yaml --dir sent --tensorboard" + quickly, "predict sent rows.csv", "explain sent",
		"history sent", "status sent", "replay --checkpoint sent --step 1", "checkpoint verify sent",
		"export sent out.onnx", "init rows.csv --from sent -o -",
		"train rows.yaml --fork sent --dir fork" + quickly,
	}},
	{"base", "", []string{
		"train" + tinyChats, "export runs/chats out/", "generate ./base --prompt a", "export ./base out.gguf",
	}},
	{"encoder", "", []string{"embed ./encoder texts.txt"}},
	{"tuned", "train" + tinyChats + " --dir tuned", []string{
		"export tuned out/", "generate ./tuned --prompt a", "init chats.csv --from ./tuned -o -",
	}},
	{"launched", "launch -n 1 rows.yaml --dir launched" + quickly, []string{
		"explain launched", "launch -n 1 longer.yaml --dir launched" + quickly,
	}},
	{"searched", "tune -n 1 search.yaml --dir searched", []string{
		"tune show searched", "tune best searched", "eval searched", "tune -n 1 search.yaml --dir searched",
	}},
}

// Each file of a run or a model is in turn a link to the outside, a named pipe, and a sparse file of a terabyte.
func TestForeignFilesCannotHarmTheUser(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, foreign := range foreignDirs {
		t.Run(foreign.dir, func(t *testing.T) {
			t.Parallel()
			original := newWorkplace(t)
			if foreign.make != "" {
				original.must(strings.Fields(foreign.make)...)
			}
			intact := original.clone(t)
			for _, command := range foreign.uses {
				if command != "status sent" { // it fails unless a node is running
					intact.must(strings.Fields(command)...)
				}
			}
			check(t, fs.WalkDir(os.DirFS(original.dir), foreign.dir, func(name string, e fs.DirEntry, err error) error {
				for kind, replace := range replacements {
					if err != nil || name == foreign.dir || e.IsDir() && kind == "huge" {
						continue
					}
					t.Run(strings.TrimPrefix(name, foreign.dir+"/")+"="+kind, func(t *testing.T) {
						t.Parallel()
						w := original.clone(t)
						verify := replace(t, w.path(name))
						for _, command := range foreign.uses {
							w.try(strings.Fields(command)...)
							verify(command)
						}
					})
				}
				return err
			}))
		})
	}
}

// replacements holds the ways to replace a file or directory. Each returns a check to run after a command.
var replacements = map[string]func(t *testing.T, path string) (verify func(command string)){
	"link": linkToOutside,
	"pipe": func(t *testing.T, path string) func(string) {
		check(t, errors.Join(os.RemoveAll(path), unix.Mkfifo(path, 0o666)))
		return func(string) {}
	},
	"huge": func(t *testing.T, path string) func(string) {
		if err := os.Truncate(path, 1<<40); err != nil {
			t.Skip("no sparse files: ", err)
		}
		return func(string) {}
	},
}

// linkToOutside moves a file or directory out of the workplace, and leaves a link. Nothing there may change, and a file
// may not even be opened, so it is not copied either.
func linkToOutside(t *testing.T, path string) func(string) {
	outside := t.TempDir()
	target := filepath.Join(outside, "private")
	check(t, errors.Join(os.Rename(path, target), os.Symlink(target, path)))
	if filepath.Base(path) == "checkpoints" { // this link is allowed unless it leads to other files
		check(t, os.RemoveAll(target))
		writeFile(t, target, "letter.txt", "private")
	}
	if info, err := os.Stat(target); err == nil && info.IsDir() {
		before := contentsOf(t, outside)
		return func(command string) {
			if !maps.Equal(before, contentsOf(t, outside)) {
				t.Fatalf("dlnode %s has changed the directory outside", command)
			}
		}
	}
	watch, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	check(t, err)
	t.Cleanup(func() { check(t, unix.Close(watch)) })
	// Each closing follows an opening. That of the read below comes late if another test forks meanwhile.
	_, err = unix.InotifyAddWatch(watch, outside, unix.IN_ALL_EVENTS&^unix.IN_CLOSE)
	check(t, err)
	touched := func() bool {
		n, _ := unix.Read(watch, make([]byte, 4096)) // fails if there is no event
		return n > 0
	}
	if _, err := os.ReadFile(path); err != nil || !touched() {
		t.Fatalf("the watch has missed a read: %v", err)
	}
	return func(command string) {
		if touched() {
			t.Fatalf("dlnode %s has opened or changed the file outside", command)
		}
	}
}

// contentsOf returns the content of each file below a directory, and "" for each directory.
func contentsOf(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	check(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !e.IsDir() {
			content, err = os.ReadFile(path)
		}
		all[path] = string(content)
		return err
	}))
	return all
}

func TestOrdinaryLinksAndPipesKeepWorking(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	link := func(from, to, target string) {
		check(t, os.MkdirAll(filepath.Dir(w.path(to)), 0o777))
		check(t, os.MkdirAll(filepath.Dir(w.path(from)), 0o777))
		check(t, os.Symlink(target, w.path(from)))
	}
	const repository = "hub/models--a--b/"
	for path, content := range contentsOf(t, w.path("base")) {
		if blob := fmt.Sprintf("blobs/%x", sha256.Sum256([]byte(content))); content != "" {
			link(repository+"snapshots/1/"+filepath.Base(path), repository+blob, "../../"+blob)
			check(t, os.Rename(path, w.path(repository+blob)))
		}
	}
	check(t, os.Remove(w.path("base")))
	link("base", repository, repository+"snapshots/1")
	w.must(strings.Fields("train" + tinyChats)...)
	link("named", "runs/chats", "runs/chats")
	w.must("export", "named", "out/")
	if license, err := os.ReadFile(w.path("out/LICENSE")); string(license) != "the license\n" {
		t.Errorf("the exported license is %q: %v", license, err)
	}

	w.must(strings.Fields("train rows.yaml" + quickly)...)
	disk := filepath.Join(t.TempDir(), "moved")
	check(t, os.Rename(w.path("runs/rows/checkpoints"), disk))
	check(t, os.Symlink(disk, w.path("runs/rows/checkpoints")))
	before := len(contentsOf(t, disk))
	w.must(strings.Fields("train longer.yaml --dir runs/rows" + quickly)...)
	if w.must("eval", "runs/rows"); len(contentsOf(t, disk)) <= before {
		t.Error("the moved directory has no new checkpoint")
	}
	link("latest", "runs/rows", "runs/rows")
	writeFile(t, disk, "letter.txt", "private")
	archive := w.must("checkpoint", "tar", "--run", "latest")
	if !strings.Contains(archive, "/model.safetensors") || strings.Contains(archive, "letter.txt") {
		t.Errorf("the archive of a run behind links lacks the model, or has other files (%d bytes)", len(archive))
	}
	check(t, os.Rename(disk, disk+"-unmounted"))
	if _, stderr, _ := w.try("eval", "runs/rows"); !strings.Contains(stderr, "is its disk mounted?") {
		t.Errorf("a link to a missing disk: %s", stderr)
	}
	link("train", "runs/rows", t.TempDir()) // the user's data has the name of TensorBoard's directory
	w.must(strings.Fields("train rows.yaml --dir ." + quickly)...)

	const piped = "cat rows.yaml | dlnode job show /dev/stdin && cat texts.txt | dlnode embed ./encoder /dev/stdin"
	c := exec.CommandContext(t.Context(), "sh", "-c", piped)
	c.Dir, c.Env = w.dir, append(os.Environ(), "DLNODE_DATA=cache")
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", piped, err, out)
	}
}

func TestACheckpointThatIsRefusedIsNotReplaced(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	train := strings.Fields("train rows.yaml --dir sent" + quickly)
	w.must(train...)
	weights, err := filepath.Glob(w.path("sent/checkpoints/*/*/model.safetensors"))
	if err != nil || len(weights) != 1 {
		t.Fatal(weights, err)
	}
	linkToOutside(t, weights[0])
	for _, command := range [][]string{train, {"predict", "sent", "rows.csv"}} {
		_, stderr, code := w.try(command...)
		if code != codeData || !strings.Contains(stderr, "leads out") || strings.Contains(stderr, "corrupt") {
			t.Errorf("%s: exit code %d: %s", command[0], code, stderr)
		}
	}
	if !files.IsLink(weights[0]) {
		t.Error("the checkpoint was replaced")
	}
}

func TestDataThatARunNamesCannotBlockOnAPipe(t *testing.T) {
	t.Parallel()
	w := newWorkplace(t)
	check(t, unix.Mkfifo(w.path("pipe"), 0o666))
	for _, data := range []string{
		"csv: {path: pipe, target: y}", "text_csv: {path: pipe}", "chats: {path: pipe, tokenizer: base}",
		"corpus: {path: pipe}", "image_folder: {path: pipe, size: [8, 8]}", "text_folder: {path: pipe}",
		"npz: {path: pipe}",
	} {
		writeFile(t, w.dir, "piped.yaml", strings.Replace(tinyTables, "csv: {path: rows.csv, target: y}", data, 1))
		if _, stderr, _ := w.try("run", "piped.yaml"); !strings.Contains(stderr, "regular file") {
			t.Errorf("%s: %s", data, stderr)
		}
	}
}

// Each file is within its limit, but its values would take gigabytes.
func TestValuesAreComparedWithTheMemory(t *testing.T) {
	t.Parallel()
	if longtest.Raced {
		t.Skip("the race detector needs more address space than the cap")
	}
	objects := `{"x":[` + strings.Repeat(`{"":0},`, 2<<20) + `0]}`
	for name, c := range map[string]struct{ text, command string }{
		"rows.yaml":                   {"x: [" + strings.Repeat("a,", 7<<20) + "]", "job show rows.yaml"},
		"base/generation_config.json": {objects, "generate ./base --prompt a"},
		"base/config.json":            {objects, "generate ./base --prompt a"},
	} {
		w := newWorkplace(t)
		writeFile(t, w.dir, name, c.text)
		capped := exec.CommandContext(t.Context(), "sh", "-c", "ulimit -d 800000 && exec dlnode "+c.command)
		capped.Dir, capped.Env = w.dir, append(os.Environ(), "DLNODE_DATA=cache")
		out, _ := capped.CombinedOutput() // the message shows the outcome
		if !regexp.MustCompile(filepath.Base(name) + ".*decoding the file needs").Match(out) {
			t.Errorf("%s: %.500s", name, out)
		}
	}
}

func TestTheHeadOfAnEmbeddingModelStaysInItsDirectory(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"classifier", "classifier/model.safetensors"} {
		w := newWorkplace(t)
		check(t, os.Mkdir(w.path("encoder/classifier"), 0o777))
		writeFile(t, w.dir, "encoder/classifier/model.safetensors", "private")
		verify := linkToOutside(t, w.path("encoder/"+name))
		if _, stderr, _ := w.try("predict", "./encoder", "texts.txt"); !strings.Contains(stderr, "leads out") {
			t.Errorf("%s: %s", name, stderr)
		}
		verify("predict")
	}
}
