package hub

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

const (
	name   = "acme/tiny"
	commit = "0123456789abcdef0123456789abcdef01234567"
	shard1 = "model-1.safetensors"
	shard2 = "model-2.safetensors"
)

// mock serves one repository as the Hub does: the file list in two pages, and weights by a redirect to another server.
type mock struct {
	files map[string]string
	cache string
	// intercept, if set, sees each request first, and returns true if it has answered.
	intercept func(w http.ResponseWriter, r *http.Request) bool
	hub, cdn  *httptest.Server

	mu       sync.Mutex
	requests []string // SERVER PATH RANGE AUTHORIZATION
}

// newMock starts the servers and points the environment at them and at an empty cache.
func newMock(t *testing.T) *mock {
	m := &mock{files: map[string]string{
		"config.json": "{}", "tokenizer.json": "tokens", "1_Pooling/config.json": "pooling",
		"model.safetensors.index.json": fmt.Sprintf(`{"weight_map": {"a": %q, "b": %q, "c": %[1]q}}`, shard1, shard2),
		shard1:                         "0123456789", shard2: "abcdefghij",
		"pytorch_model.bin": "unneeded", "modeling.py": "unneeded", "onnx/config.json": "unneeded",
	}}
	m.hub, m.cdn = httptest.NewServer(m.handler("hub")), httptest.NewServer(m.handler("cdn"))
	t.Cleanup(m.hub.Close)
	t.Cleanup(m.cdn.Close)
	for _, v := range []string{"HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE", "HF_TOKEN", "HF_TOKEN_PATH", "HF_HUB_OFFLINE", "HF_HUB_DOWNLOAD_TIMEOUT",
		"TRANSFORMERS_OFFLINE", "HUGGING_FACE_HUB_TOKEN", "HF_HUB_DISABLE_IMPLICIT_TOKEN"} {
		t.Setenv(v, "")
	}
	home := t.TempDir()
	t.Setenv("HF_HOME", home)
	t.Setenv("HF_ENDPOINT", m.hub.URL)
	m.cache = filepath.Join(home, "hub", "models--acme--tiny")
	return m
}

func (m *mock) handler(server string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		m.requests = append(m.requests, strings.Join(strings.Fields(server+" "+r.URL.Path+" "+r.Header.Get("Range")+" "+r.Header.Get("Authorization")), " "))
		m.mu.Unlock()
		file, isFile := strings.CutPrefix(r.URL.Path, "/"+name+"/resolve/"+commit+"/")
		switch {
		case m.intercept != nil && m.intercept(w, r):
		case isFile && isLarge(file) && server == "hub":
			http.Redirect(w, r, m.cdn.URL+r.URL.Path, http.StatusFound)
		case isFile:
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(m.files[file]))
		case r.URL.Path == "/api/models/"+name+"/revision/main":
			fmt.Fprintf(w, `{"sha": %q}`, commit)
		case r.URL.Path == "/api/models/"+name+"/tree/"+commit:
			m.serveTree(w, r)
		default:
			http.NotFound(w, r)
		}
	}
}

func (m *mock) serveTree(w http.ResponseWriter, r *http.Request) {
	entries := []map[string]any{{"type": "directory", "path": "onnx"}}
	for _, path := range slices.Sorted(maps.Keys(m.files)) {
		e := map[string]any{"type": "file", "path": path, "size": len(m.files[path]), "oid": m.gitID(path)}
		if isLarge(path) {
			e["lfs"] = map[string]any{"oid": m.sha256(path), "size": e["size"]}
		}
		entries = append(entries, e)
	}
	if r.URL.Query().Has("cursor") {
		entries = entries[3:]
	} else {
		w.Header().Set("Link", fmt.Sprintf(`<%s%s?cursor=3>; rel="next"`, m.hub.URL, r.URL.Path))
		entries = entries[:3]
	}
	_ = json.NewEncoder(w).Encode(entries) // the client reports a failure
}

func isLarge(path string) bool { return strings.HasSuffix(path, ".safetensors") }

func (m *mock) gitID(path string) string {
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(m.files[path]), m.files[path])))
}

func (m *mock) sha256(path string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(m.files[path])))
}

// take returns the requests since the last call that contain a text.
func (m *mock) take(text string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.requests
	m.requests = nil
	return slices.DeleteFunc(all, func(r string) bool { return !strings.Contains(r, text) })
}

// load opens a model with its weights.
func load(ctx context.Context, name string, env dataset.Env) (*Model, error) {
	model, err := Open(ctx, name, env)
	if err == nil {
		_, err = model.Weights(ctx)
	}
	return model, err
}

func mustLoad(t *testing.T, name string) *Model {
	t.Helper()
	model, err := load(t.Context(), name, dataset.Env{})
	if err != nil {
		t.Fatal(err)
	}
	return model
}

func wantError(t *testing.T, name, want string) {
	t.Helper()
	if _, err := load(t.Context(), name, dataset.Env{}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// contents returns the files below a directory.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			var text []byte
			text, err = os.ReadFile(filepath.Join(dir, path))
			all[path] = string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyTheNeededFilesGoIntoPythonsLayout(t *testing.T) {
	m := newMock(t)
	done := map[string]int64{}
	model, err := Open(t.Context(), name, dataset.Env{Progress: func(p dataset.Progress) { done[p.File] = p.Done }})
	if err != nil {
		t.Fatal(err)
	}
	if model.Name != name+"@"+commit || model.Dir != filepath.Join(m.cache, "snapshots", commit) {
		t.Errorf("got %s in %s", model.Name, model.Dir)
	}
	if early := m.take("safetensors"); len(early) > 0 {
		t.Errorf("Open requested weights: %v", early)
	}
	if path, err := model.Weights(t.Context()); err != nil || path != filepath.Join(model.Dir, "model.safetensors.index.json") {
		t.Fatal(path, err)
	}
	want := maps.Clone(m.files)
	maps.DeleteFunc(want, func(_, text string) bool { return text == "unneeded" })
	if diff := cmp.Diff(want, contents(t, model.Dir)); diff != "" || done[shard2] != 10 {
		t.Errorf("progress %v, files %s", done, diff)
	}
	for path, want := range map[string]string{shard1: "../../blobs/" + m.sha256(shard1), "1_Pooling/config.json": "../../../blobs/" + m.gitID("1_Pooling/config.json")} {
		if got, err := os.Readlink(filepath.Join(model.Dir, path)); got != filepath.FromSlash(want) {
			t.Errorf("%s links to %s (%v), want %s", path, got, err, want)
		}
	}
	if ref := contents(t, m.cache)["refs/main"]; ref != commit {
		t.Errorf("refs/main is %q", ref)
	}
	m.take("")
	mustLoad(t, model.Name)
	if len(m.take("")) > 0 {
		t.Error("a pinned model in the cache caused requests")
	}
}

func TestTheCacheServesWhenTheHubCannot(t *testing.T) {
	m := newMock(t)
	t.Setenv("HF_HUB_OFFLINE", "true")
	wantError(t, name, "HF_HUB_OFFLINE prevents downloads")
	// What from_pretrained leaves: no file list.
	write(t, filepath.Join(m.cache, "refs", "main"), commit)
	write(t, filepath.Join(m.cache, "snapshots", commit, "config.json"), "{}")
	wantError(t, name, "does not tell whether the model has the file model.safetensors")
	write(t, filepath.Join(m.cache, "snapshots", commit, "model.safetensors"), "weights")
	if model := mustLoad(t, name); model.Name != name+"@"+commit || len(m.take("")) > 0 {
		t.Errorf("got %s, or requests in offline mode", model.Name)
	}
	write(t, filepath.Join(m.cache, ".no_exist", commit, "added_tokens.json"), "")
	if model := mustLoad(t, name); model.Absent("added_tokens.json") != nil || model.Absent("modules.json") == nil {
		t.Error("only the files that Python has looked for are known to be absent")
	}
	t.Setenv("HF_HUB_OFFLINE", "0")
	m.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(http.StatusBadGateway)
		return true
	}
	mustLoad(t, name)
	wantError(t, "acme/other", "502 Bad Gateway")
	m.hub.Close()
	mustLoad(t, name)
	wantError(t, "acme/other", "is unreachable")
}

func TestTheTokenGoesOnlyToTheEndpoint(t *testing.T) {
	for _, token := range []string{"stored", "given"} {
		m := newMock(t)
		write(t, filepath.Join(os.Getenv("HF_HOME"), "token"), "stored\n")
		t.Setenv("HF_TOKEN", strings.TrimPrefix(token, "stored"))
		mustLoad(t, name)
		asksIfPublic := func(r string) bool { return r == "hub /api/models/"+name+"/revision/main" }
		all := m.take("")
		if asksIfPublic(all[0]) {
			t.Errorf("token %s: the first request is anonymous", token)
		}
		all = slices.DeleteFunc(all, asksIfPublic)
		for _, r := range all {
			if strings.HasPrefix(r, "hub") != strings.HasSuffix(r, " Bearer "+token) {
				t.Errorf("token %s: request %q", token, r)
			}
		}
		if !strings.HasPrefix(all[len(all)-1], "cdn") {
			t.Errorf("no redirect in %q", all)
		}
	}
}

func TestVariablesWithholdRequestsAndTokens(t *testing.T) {
	for variable, want := range map[string]string{"HUGGING_FACE_HUB_TOKEN": " Bearer 1", "HF_HUB_DISABLE_IMPLICIT_TOKEN": "", "TRANSFORMERS_OFFLINE": "none"} {
		m := newMock(t)
		write(t, filepath.Join(os.Getenv("HF_HOME"), "token"), "stored")
		t.Setenv(variable, "1")
		_, err := Open(t.Context(), name, dataset.Env{})
		if got := strings.TrimPrefix(append(m.take(""), "none")[0], "hub /api/models/"+name+"/revision/main"); got != want || (err != nil) != (want == "none") {
			t.Errorf("%s: the first request has %q, want %q (%v)", variable, got, want, err)
		}
	}
}

func TestTransientAnswersAreRetried(t *testing.T) {
	for failures, transient := range map[int32]bool{5: false, 6: true} {
		var requests atomic.Int32
		newMock(t).intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			busy := requests.Add(1) <= failures
			if busy {
				w.Header().Set("RateLimit", `"api";r=0;t=0`)
				w.WriteHeader(http.StatusTooManyRequests)
			}
			return busy
		}
		if _, err := load(t.Context(), name, dataset.Env{}); retry.IsTransient(err) != transient || (err != nil) != transient {
			t.Errorf("after %d failures: %v", failures, err)
		}
	}
}

func TestAGatedModelLoadsAfterALogin(t *testing.T) {
	m := newMock(t)
	m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.Header.Get("Authorization") != "" || "http://"+r.Host == m.cdn.URL || strings.Contains(r.URL.Path, "/revision/"):
			return false
		case strings.Contains(r.URL.Path, "/tree/"):
			fmt.Fprint(w, `[{"type": "file", "path": "config.json", "size": 2, "lfs": {"oid": "****"}}]`)
		default:
			w.Header().Set("X-Error-Code", "GatedRepo")
			w.WriteHeader(http.StatusUnauthorized)
		}
		return true
	}
	wantError(t, name, "the model is gated")
	t.Setenv("HF_TOKEN", "good")
	mustLoad(t, name)
}

func TestNamesAsPeopleGiveThem(t *testing.T) {
	m := newMock(t)
	for _, address := range []string{"https://huggingface.co/" + name, "hf.co/" + name + "/tree/main", "https://huggingface.co/" + name + "/blob/" + commit + "/config.json?x=1"} {
		if model := mustLoad(t, address); model.Name != name+"@"+commit {
			t.Errorf("%s: got %s", address, model.Name)
		}
	}
	wantError(t, "./tiny-q4.gguf", "expected a GGUF file")
	t.Setenv("HF_HOME", t.TempDir())
	m.files = map[string]string{"a.gguf": "a", "b.gguf": "b", "README.md": ""}
	wantError(t, name, "as in acme/tiny:Q4_K_M (it has a.gguf, b.gguf)")
	t.Setenv("HF_HUB_CACHE", filepath.Join(m.cache, "refs", "main")) // a file
	m.files["config.json"], m.files["model.safetensors"] = "{}", "weights"
	wantError(t, name, "set HF_HOME")
}

func TestDownloadsResumeAndAreVerified(t *testing.T) {
	path := "cdn /" + name + "/resolve/" + commit + "/" + shard1
	for title, c := range map[string]struct {
		left    string // by an earlier process
		first   string // the body of the first answer, which announces 10 bytes
		ranges  []string
		failure string
	}{
		"killed":                  {left: "0123", ranges: []string{" bytes=4-"}},
		"killed before renaming":  {left: "0123456789"},
		"corrupt remainder":       {left: "xxxx", ranges: []string{" bytes=4-", ""}},
		"overlong remainder":      {left: "0123456789x", ranges: []string{""}},
		"broken connection":       {first: "012", ranges: []string{"", " bytes=3-"}},
		"a server without ranges": {left: "0123", first: "0123456789", ranges: []string{" bytes=4-"}},
		"corrupt answer":          {first: "012345678x", ranges: []string{""}, failure: "the download is corrupt"},
	} {
		t.Run(title, func(t *testing.T) {
			m := newMock(t)
			blob := filepath.Join(m.cache, "blobs", m.sha256(shard1))
			write(t, blob+".incomplete", c.left)
			var once sync.Once
			m.intercept = func(w http.ResponseWriter, r *http.Request) (answered bool) {
				if c.first != "" && "http://"+r.Host == m.cdn.URL {
					once.Do(func() { w.Header().Set("Content-Length", "10"); fmt.Fprint(w, c.first); answered = true })
				}
				return answered
			}
			_, err := load(t.Context(), name, dataset.Env{})
			var ranges []string
			for _, r := range m.take(path) {
				ranges = append(ranges, strings.TrimPrefix(r, path))
			}
			if !slices.Equal(ranges, c.ranges) {
				t.Errorf("requested %q, want %q", ranges, c.ranges)
			}
			got, missing := os.ReadFile(blob)
			if c.failure != "" && (missing == nil || !strings.Contains(fmt.Sprint(err), c.failure)) ||
				c.failure == "" && (err != nil || !bytes.Equal(got, []byte(m.files[shard1]))) {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestAStalledRequestFails(t *testing.T) {
	m := newMock(t)
	m.intercept = func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true }
	s, err := readSettings()
	if err != nil {
		t.Fatal(err)
	}
	s.apiWait, s.retries = time.Millisecond, 0
	if err := newRepository(name, s, dataset.Env{}).open(t.Context(), ""); !strings.Contains(fmt.Sprint(err), "no data received for 1ms") {
		t.Error(err)
	}
}

func TestALockedFileIsNotDownloaded(t *testing.T) {
	m := newMock(t)
	path := filepath.Join(m.cache, "..", ".locks", "models--acme--tiny", m.sha256(shard1)+".lock")
	write(t, path, "")
	lock, err := files.Lock(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = load(ctx, name, dataset.Env{Progress: func(p dataset.Progress) {
		if strings.HasSuffix(p.File, ".index.json") {
			time.AfterFunc(20*time.Millisecond, cancel)
		}
	}})
	if !errors.Is(err, context.Canceled) || len(m.take(shard1)) > 0 {
		t.Errorf("got %v, or a request for the locked file", err)
	}
	// The holder of the lock completes the download.
	write(t, filepath.Join(m.cache, "blobs", m.sha256(shard1)), m.files[shard1])
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if model := mustLoad(t, name); contents(t, model.Dir)[shard1] != m.files[shard1] || len(m.take(shard1)) > 0 {
		t.Error("the other process's download was not used")
	}
}

func TestAnswersCannotEscapeTheCache(t *testing.T) {
	const config = `{"type": "file", "path": "config.json", "size": 2, "oid": "../../x"}`
	for _, c := range []struct{ route, answer, want string }{
		{"/revision/", `{"sha": "../../x"}`, "not a commit"},
		{"/tree/", "[" + config + "]", "invalid checksum"},
		{"/tree/", "[]", "has no config.json"},
	} {
		m := newMock(t)
		m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(r.URL.Path, c.route) {
				fmt.Fprint(w, c.answer)
			}
			return strings.Contains(r.URL.Path, c.route)
		}
		wantError(t, name, c.want)
	}
	for _, shard := range []string{"../../../../x", "/x"} {
		m := newMock(t)
		m.files["model.safetensors.index.json"], m.files[shard] = fmt.Sprintf(`{"weight_map": {"a": %q}}`, shard), "x"
		wantError(t, name, "invalid file name")
	}
}

func TestRefusalsSayWhatToDo(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, want string
	}{
		{http.StatusUnauthorized, "GatedRepo", "the model is gated: request access at"},
		{http.StatusUnauthorized, "", "check the name, and for a private model set HF_TOKEN"},
		{http.StatusNotFound, "RevisionNotFound", "no such branch, tag or commit"},
	} {
		newMock(t).intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("X-Error-Code", c.code)
			w.WriteHeader(c.status)
			return true
		}
		wantError(t, name, c.want)
	}
}

func TestAPathIsNeverSentToTheHub(t *testing.T) {
	m := newMock(t)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "ours", "model", "config.json"), "{}")
	if model, err := Open(t.Context(), "ours/model", dataset.Env{Dir: dir}); err != nil || model.Dir != filepath.Join(dir, "ours", "model") {
		t.Errorf("got %v, %v", model, err)
	}
	for _, path := range []string{"ours/typo", "runs/typo", "model", "a/b/c", "../a", "./a", "a/..", "a/b@../c"} {
		if _, err := Open(t.Context(), path, dataset.Env{Dir: dir}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", path, err)
		}
	}
	if sent := m.take(""); len(sent) > 0 {
		t.Errorf("sent %q", sent)
	}
}

func TestATildeInTheCachePathIsTheHomeDirectory(t *testing.T) {
	newMock(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home) // Windows
	t.Setenv("HF_HUB_CACHE", "~/models")
	if s, err := readSettings(); err != nil || s.cache != filepath.Join(home, "models") {
		t.Errorf("the cache is %q (%v), want models in %s", s.cache, err, home)
	}
}

func TestFilesThatAreOnlyCopiedMayBeMissing(t *testing.T) {
	m := newMock(t)
	m.files["merges.txt"], m.files["vocab.txt"] = "merges", "words"
	dir := mustLoad(t, name).Dir
	for _, file := range []string{"merges.txt", "vocab.txt"} {
		if err := errors.Join(os.Remove(filepath.Join(dir, file)), os.Remove(filepath.Join(m.cache, "blobs", m.gitID(file)))); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("HF_HUB_OFFLINE", "1")
	if _, err := mustLoad(t, name).Files(t.Context(), "merges.txt"); err == nil {
		t.Error("an export is not told that a file is missing")
	}
}

func TestAFolderOfTheOwnerHidesNeitherAnAddressNorACommit(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "acme", "notes"), "")
	for s, want := range map[string]bool{name: false, "https://huggingface.co/" + name: true, name + "@" + commit: true} {
		if IsName(s, dir) != want {
			t.Errorf("IsName(%s) is not %v", s, want)
		}
	}
}

func TestAnExpiredLoginDoesNotBlockAPublicModel(t *testing.T) {
	m := newMock(t)
	write(t, filepath.Join(os.Getenv("HF_HOME"), "token"), "expired")
	m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		rejects := r.Header.Get("Authorization") != ""
		if rejects {
			w.WriteHeader(http.StatusUnauthorized)
		}
		return rejects
	}
	var log strings.Builder
	if _, err := load(t.Context(), name, dataset.Env{Log: slog.New(slog.NewTextHandler(&log, nil))}); err != nil {
		t.Fatal(err)
	}
	if sent := m.take("Bearer"); len(sent) != 1 || strings.Count(log.String(), "login may have expired") != 1 {
		t.Errorf("got the requests %q and the log %q, want one token and one warning", sent, log.String())
	}
	wantError(t, "acme/private", "login may have expired")
}

func TestABlockedStorageHostIsNamedWithoutItsSignature(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden, 0} {
		m := newMock(t)
		t.Setenv("HF_TOKEN", "token")
		m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/blob" {
				w.WriteHeader(status)
			} else if isLarge(r.URL.Path) {
				http.Redirect(w, r, m.cdn.URL+"/blob?signature=s3cr3t", http.StatusFound)
			}
			return r.URL.Path == "/blob" || isLarge(r.URL.Path)
		}
		if status == 0 {
			m.cdn.Close()
		}
		_, err := load(t.Context(), name, dataset.Env{})
		got := fmt.Sprint(err)
		named := strings.Contains(got, "the storage host "+m.cdn.Listener.Addr().String())
		misleads := strings.Contains(got, "check the name") || strings.Contains(got, "token")
		if !named || misleads || strings.Contains(got, "s3cr3t") || !strings.Contains(got, storageAdvice) {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

func TestTheReasonOfTheHubIsShownAsText(t *testing.T) {
	newMock(t).intercept = func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("X-Error-Message", "Enable gated repositories\u009b for this token")
		w.WriteHeader(http.StatusForbidden)
		return true
	}
	wantError(t, name, `is denied (403 Forbidden: "Enable gated repositories\u009b for this token")`)
}

func TestADownloadThatBringsNothingIsRetried(t *testing.T) {
	for failures, fails := range map[int32]bool{5: false, 6: true} {
		m := newMock(t)
		model, err := Open(t.Context(), name, dataset.Env{})
		if err != nil {
			t.Fatal(err)
		}
		model.repo.firstPause = 0
		var requests atomic.Int32
		m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			empty := "http://"+r.Host == m.cdn.URL && requests.Add(1) <= failures
			if empty {
				w.Header().Set("Content-Length", "10")
			}
			return empty
		}
		_, err = model.Weights(t.Context())
		if (err != nil) != fails || retry.IsTransient(err) != fails {
			t.Errorf("after %d failures: %v", failures, err)
		}
	}
}

func TestAListedSizeIsCheckedBeforeTheDownload(t *testing.T) {
	for large, want := range map[string]string{
		"config.json":    "config.json has 4611686018427387904 bytes, the limit is 16777216",
		"tokenizer.json": "tokenizer.json has 4611686018427387904 bytes, the limit is 268435456",
		shard1:           "the disk of the cache has",
	} {
		m := newMock(t)
		listed := tree{Version: 1, Files: map[string]file{}}
		for path, text := range m.files {
			listed.Files[path] = file{Size: int64(len(text)), GitID: m.gitID(path)}
		}
		listed.Files[large] = file{Size: 1 << 62, GitID: m.gitID(large)}
		text, err := json.Marshal(listed)
		if err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(m.cache, "trees", commit+".json"), string(text))
		wantError(t, name, want)
		if requests := m.take(commit + "/" + large); len(requests) > 0 {
			t.Errorf("requests: %v", requests)
		}
	}
}
