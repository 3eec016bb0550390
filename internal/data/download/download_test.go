package download

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// content is what the files of the datasets in these tests hold.
var content = map[string][]byte{
	"big.gz":   bytes.Repeat([]byte("0123456789abcdef"), 40_000), // several chunks
	"small.gz": []byte("small"),
}

// toyFiles describes the files of content.
func toyFiles() (all []File) {
	for _, name := range []string{"big.gz", "small.gz"} {
		sum := sha256.Sum256(content[name])
		all = append(all, File{name, int64(len(content[name])), hex.EncodeToString(sum[:])})
	}
	return all
}

// toyConfig downloads into dir, silently.
func toyConfig(dir string) Config {
	return Config{Dir: dir, Progress: func(string, File, int64) {}, Log: slog.New(slog.DiscardHandler)}
}

func toyDownloader(dir string, sources ...source) *downloader {
	f := newDownloader(toyConfig(dir))
	f.sources = sources
	return f
}

// tempTree returns a temporary directory with the given files.
func tempTree(t testing.TB, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, b := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, b, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// mirror serves content, through spoil if that is not nil. It counts requests.
func mirror(t *testing.T, spoil http.HandlerFunc) (url string, requests *atomic.Int32) {
	t.Helper()
	requests = new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if spoil != nil {
			spoil(w, r)
			return
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content[filepath.Base(r.URL.Path)]))
	}))
	t.Cleanup(s.Close)
	return s.URL + "/toy", requests
}

// downloadToy is get with a time-out of our own for the first mirror.
func downloadToy(ctx context.Context, dir string, stall time.Duration, mirrors ...string) error {
	f := toyDownloader(filepath.Join(dir, "toy"))
	for _, m := range mirrors {
		f.sources = append(f.sources, newMirrorSource(m, stall))
		stall = time.Minute
	}
	return f.run(ctx, toyFiles())
}

// wantCache checks that dir holds these files of the toy dataset, unspoilt, and
// nothing besides. After a failure, which leaves none, a part may remain.
func wantCache(t *testing.T, dir string, names ...string) {
	t.Helper()
	var got []string
	files, err := os.ReadDir(filepath.Join(dir, "toy"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".lock") || names == nil && f.Name() == ".big.gz.partial" {
			continue
		}
		got = append(got, f.Name())
		b, err := os.ReadFile(filepath.Join(dir, "toy", f.Name()))
		if err != nil || !bytes.Equal(b, content[f.Name()]) {
			t.Errorf("%s does not hold what it should (error %v)", f.Name(), err)
		}
	}
	if !slices.Equal(got, names) {
		t.Errorf("the cache holds %q, want %q", got, names)
	}
}

func TestACorruptCacheIsDownloadedAgain(t *testing.T) {
	dir := t.TempDir()
	url, requests := mirror(t, nil)
	if err := downloadToy(t.Context(), dir, time.Minute, url); err != nil {
		t.Fatal(err)
	}
	bad := bytes.Clone(content["big.gz"])
	bad[1000] ^= 1
	if err := os.WriteFile(filepath.Join(dir, "toy", "big.gz"), bad, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := downloadToy(t.Context(), dir, time.Minute, url); err != nil {
		t.Fatal(err)
	}
	wantCache(t, dir, "big.gz", "small.gz")
	if n := requests.Load(); n != 3 {
		t.Errorf("%d requests, want 3", n)
	}
}

// After any failure of a mirror the next one is tried.
func TestErrorsOfAMirrorAreReportedAndLeaveNoFiles(t *testing.T) {
	big := content["big.gz"]
	hang := func(r *http.Request) { <-r.Context().Done() }
	for _, c := range []struct {
		name  string
		spoil http.HandlerFunc
		want  string
	}{
		{"missing", http.NotFound, "the server returned 404 Not Found"},
		{"truncated", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(big)))
			_, _ = w.Write(big[:300_000]) // then the connection is cut
		}, "after 300000 of 640000 bytes: unexpected EOF"},
		{"short", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(big[:300_000]) }, "300000 bytes, want 640000"},
		{"long", func(w http.ResponseWriter, _ *http.Request) {
			for range 3 {
				_, _ = w.Write(big)
			}
		}, "more than 640000 bytes"},
		{"another file", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(append(bytes.Clone(big[1:]), 0))
		}, fmt.Sprintf("SHA-256 is %x, want %s", sha256.Sum256(append(bytes.Clone(big[1:]), 0)), toyFiles()[0].SHA256)},
		{"hangs at once", func(_ http.ResponseWriter, r *http.Request) { hang(r) }, "no data received for 500ms"},
		{"hangs on the way", func(w http.ResponseWriter, r *http.Request) {
			_, _ = w.Write(big[:300_000])
			_ = http.NewResponseController(w).Flush()
			hang(r)
		}, "after 300000 of 640000 bytes: no data received for 500ms"},
		{"cuts the line", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "EOF"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			bad, _ := mirror(t, c.spoil)
			err := downloadToy(t.Context(), dir, 500*time.Millisecond, bad)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), bad) {
				t.Errorf("got %v, want the mirror's address and %q", err, c.want)
			}
			wantCache(t, dir)
			good, _ := mirror(t, nil)
			if err := downloadToy(t.Context(), dir, 500*time.Millisecond, bad, good); err != nil {
				t.Error(err)
			}
			wantCache(t, dir, "big.gz", "small.gz")
		})
	}
}

func TestADeadMirrorIsAskedOnce(t *testing.T) {
	bad, asked := mirror(t, http.NotFound)
	good, _ := mirror(t, nil)
	if err := downloadToy(t.Context(), t.TempDir(), time.Minute, bad, good); err != nil {
		t.Fatal(err)
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the dead mirror was asked %d times for two files, want once", n)
	}
}

// A pacedTransport serves content without a network. It pauses before each chunk of a body.
type pacedTransport struct{ pause time.Duration }

func (p pacedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, w := io.Pipe()
	go func() {
		for chunk := range slices.Chunk(content[filepath.Base(r.URL.Path)], 80_000) {
			if !notify.Wait(r.Context(), nil, p.pause) {
				break
			}
			_, _ = w.Write(chunk) // fails if the body is closed
		}
		w.CloseWithError(r.Context().Err())
	}()
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: body, Request: r}, nil
}

// The large file takes seven times as long as the limit for silence, on a fake clock.
func TestASlowMirrorIsNotGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow, dir := newMirrorSource("http://127.0.0.1/toy", time.Second), t.TempDir()
		slow.client.HTTP.Transport = pacedTransport{900 * time.Millisecond}
		if err := toyDownloader(filepath.Join(dir, "toy"), slow).run(t.Context(), toyFiles()); err != nil {
			t.Error(err)
		}
		wantCache(t, dir, "big.gz", "small.gz")
	})
}

// A server that calls a .gz file an encoding must not make us unpack it.
func TestCompressedFilesStayCompressed(t *testing.T) {
	url, _ := mirror(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(content[filepath.Base(r.URL.Path)])
	})
	dir := t.TempDir()
	if err := downloadToy(t.Context(), dir, time.Minute, url); err != nil {
		t.Error(err)
	}
	wantCache(t, dir, "big.gz", "small.gz")
}

func TestCancellingEndsADownload(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	url, _ := mirror(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(content["big.gz"][:1000])
		_ = http.NewResponseController(w).Flush()
		cancel()
		<-r.Context().Done()
	})
	dir := t.TempDir()
	err := downloadToy(ctx, dir, time.Minute, url, "http://never.invalid/")
	if !errors.Is(err, context.Canceled) || strings.Contains(err.Error(), "never.invalid") {
		t.Errorf("got %v, want that it was cancelled and nothing else was asked", err)
	}
	wantCache(t, dir)
}

func TestSeveralProcessesCanDownloadAtOnce(t *testing.T) {
	dir := t.TempDir()
	url, _ := mirror(t, nil)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if err := downloadToy(t.Context(), dir, time.Minute, url); err != nil {
				t.Error(err)
			}
			for _, f := range toyFiles() { // whole as soon as one of them has it
				if err := Verify(f, filepath.Join(dir, "toy", f.Name)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	wantCache(t, dir, "big.gz", "small.gz")
}

func TestTheErrorListsEverySource(t *testing.T) {
	fakeGo(t, `echo '{"Path": "example.org/toy", "Error": "lookup proxy.invalid: no such host"}'; exit 1`)
	dir := t.TempDir()
	a, _ := mirror(t, http.NotFound)
	b, _ := mirror(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	c := toyConfig(filepath.Join(dir, "toy"))
	c.Module, c.Mirrors = toyModule(0).module, []string{a, b}
	err := Files(t.Context(), c, toyFiles())
	want := "big.gz could not be downloaded from any source:" +
		"\n  cache: open " + dir + "/toy/big.gz: no such file or directory" +
		"\n  go module example.org/toy@v1.0.0: lookup proxy.invalid: no such host" +
		"\n  " + a + "/: the server returned 404 Not Found" +
		"\n  " + b + "/: the server returned 403 Forbidden"
	if err == nil || err.Error() != want {
		t.Errorf(" got %v\nwant %s", err, want)
	}
	wantCache(t, dir)
}

func TestOfflineOpensNoConnection(t *testing.T) {
	fakeGo(t, "touch started")
	url, requests := mirror(t, nil)
	c := toyConfig(t.TempDir())
	c.Module, c.Mirrors, c.Offline = toyModule(0).module, []string{url}, true
	err := Files(t.Context(), c, toyFiles())
	if err == nil || !strings.Contains(err.Error(), "go module and mirrors: not tried") {
		t.Errorf("got %v", err)
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("%d requests", n)
	}
}

func TestAnUnwritableCacheIsReported(t *testing.T) {
	dir := tempTree(t, map[string][]byte{"file": nil})
	url, _ := mirror(t, nil)
	err := downloadToy(t.Context(), filepath.Join(dir, "file"), time.Minute, url)
	if err == nil || !strings.Contains(err.Error(), "not a directory") {
		t.Errorf("got %v, want that the cache is not a directory", err)
	}
}

// fakeGo puts a go command in front of the PATH that runs a shell script.
func fakeGo(t *testing.T, script string) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the stand-in for the go command is a shell script")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
}

func toyModule(limit time.Duration) *moduleSource {
	return &moduleSource{module: Module{"example.org/toy", "v1.0.0", "data"}, limit: limit}
}

func TestTheModuleIsAskedOnceAndFromOutsideAnyModule(t *testing.T) {
	mod := tempTree(t, nil)
	if err := os.Mkdir(filepath.Join(mod, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, b := range content {
		if err := os.WriteFile(filepath.Join(mod, "data", name), b, 0o444); err != nil {
			t.Fatal(err)
		}
	}
	seen := filepath.Join(t.TempDir(), "seen")
	t.Setenv("GOFLAGS", "-mod=vendor -modcacherw")
	t.Setenv("GO111MODULE", "off")
	fakeGo(t, `echo "$*|$GOFLAGS|$GO111MODULE|$GOWORK|$(($(ls -A | wc -l)))|$PWD" >>'`+seen+`'
echo '{"Dir": "`+mod+`"}'`)
	dir := t.TempDir()
	f := toyDownloader(filepath.Join(dir, "toy"), toyModule(time.Minute))
	if err := f.run(t.Context(), toyFiles()); err != nil {
		t.Fatal(err)
	}
	wantCache(t, dir, "big.gz", "small.gz")
	b, err := os.ReadFile(seen)
	if err != nil {
		t.Fatal(err)
	}
	line, work, _ := strings.Cut(strings.TrimSpace(string(b)), "|0|")
	if want := "mod download -json example.org/toy@v1.0.0|-mod=mod -modcacherw|on|off"; line != want {
		t.Errorf("the go command saw %q, want once %q", b, want)
	}
	if _, err := os.Stat(work); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("its working directory %q is still there (%v)", work, err)
	}
}

func TestErrorsOfTheGoCommandAreReported(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"known failure", `echo '{"Error": "no such version"}'; exit 1`, "no such version"},
		{"other failure", `echo 'go: GOPATH' >&2; echo 'is not set' >&2; exit 2`, "go mod download: exit status 2: go: GOPATH is not set"},
		{"long failure", `printf '%01000d' 7 >&2; exit 2`, "0…"},
		{"no answer", `exit 0`, "go mod download: invalid output: unexpected end of JSON input"},
		{"another answer", `echo '{}'`, "go mod download: the output contains no directory"},
		{"no such directory", `echo '{"Dir": "/nonexistent"}'`, "open /nonexistent/data/big.gz: no such file or directory"},
		{"hangs", `exec sleep 60`, "go mod download took more than 20ms"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fakeGo(t, c.script)
			limit := time.Minute
			if c.name == "hangs" {
				limit = 20 * time.Millisecond
			}
			_, _, err := toyModule(limit).open(t.Context(), toyFiles()[0], 0)
			if err == nil || !strings.HasSuffix(err.Error(), c.want) {
				t.Errorf(" got %v\nwant %s", err, c.want)
			}
		})
	}
}

func TestWithoutAGoCommandTheModuleIsSkipped(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, _, err := toyModule(time.Minute).open(t.Context(), toyFiles()[0], 0)
	if err == nil || err.Error() != "no go command on the PATH" {
		t.Errorf("got %v", err)
	}
}

func TestCancellingEndsTheGoCommand(t *testing.T) {
	fakeGo(t, "exec sleep 60")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	start := time.Now()
	_, _, err := toyModule(time.Minute).open(ctx, toyFiles()[0], 0)
	if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) > 10*time.Second {
		t.Errorf("got %v after %v", err, time.Since(start))
	}
}

// A download of 640,000 bytes breaks off after 400,000 of them, again and again.
func TestAnInterruptedDownloadResumes(t *testing.T) {
	for name, c := range map[string]struct {
		spoil  func(have []byte) // what lies there between the two
		ranges bool              // the server knows them
		want   []string          // what was asked for, of big.gz
	}{
		"from where it broke off":        {func([]byte) {}, true, []string{"", "bytes=400000-"}},
		"from scratch, without ranges":   {func([]byte) {}, false, []string{"", "bytes=400000-"}},
		"from scratch, after corruption": {func(have []byte) { have[7] ^= 1 }, true, []string{"", "bytes=400000-", ""}},
	} {
		dir := t.TempDir()
		var asked []string
		url, _ := mirror(t, func(w http.ResponseWriter, r *http.Request) {
			body := content[filepath.Base(r.URL.Path)]
			if filepath.Base(r.URL.Path) == "big.gz" {
				asked = append(asked, r.Header.Get("Range"))
				if len(asked) == 1 {
					w.Header().Set("Content-Length", "640000")
					w.Write(body[:400_000])
					return
				}
			}
			if !c.ranges {
				r.Header.Del("Range")
			}
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
		})
		get := func() error {
			return downloadToy(t.Context(), dir, time.Minute, url)
		}
		if err := get(); err == nil || !strings.Contains(err.Error(), "after 400000 of 640000 bytes") {
			t.Fatalf("%s: the first attempt: %v", name, err)
		}
		left := filepath.Join(dir, "toy", ".big.gz.partial")
		have, err := os.ReadFile(left)
		if err != nil || len(have) != 400_000 {
			t.Fatalf("%s: %d bytes are left, %v", name, len(have), err)
		}
		c.spoil(have)
		if err := os.WriteFile(left, have, 0o644); err != nil {
			t.Fatal(err)
		}
		if err := get(); err != nil {
			t.Errorf("%s: the second attempt: %v", name, err)
		}
		wantCache(t, dir, "big.gz", "small.gz")
		if diff := cmp.Diff(c.want, asked); diff != "" {
			t.Errorf("%s: asked for %s", name, diff)
		}
	}
}

func TestADownloadInterruptedAtAnyByteResumes(t *testing.T) {
	big := content["big.gz"]
	for _, at := range []int{0, 1, 256 << 10, 256<<10 + 1, len(big) - 1} {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var asked []string
			url, _ := mirror(t, func(w http.ResponseWriter, r *http.Request) {
				body := content[filepath.Base(r.URL.Path)]
				if filepath.Base(r.URL.Path) == "big.gz" {
					asked = append(asked, r.Header.Get("Range"))
					if len(asked) == 1 {
						w.Header().Set("Content-Length", fmt.Sprint(len(body)))
						w.Write(body[:at])
						return
					}
				}
				http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
			})
			var reported []int64 // where the second attempt begins
			get := func() error {
				f := toyDownloader(filepath.Join(dir, "toy"), newMirrorSource(url, time.Minute))
				reported = nil
				f.Progress = func(_ string, _ File, done int64) { reported = append(reported, done) }
				return f.run(t.Context(), toyFiles())
			}
			if err := get(); err == nil {
				t.Fatal("half a file is a file")
			}
			want := ""
			if at > 0 {
				want = fmt.Sprintf("bytes=%d-", at)
				if info, err := os.Stat(filepath.Join(dir, "toy", ".big.gz.partial")); err != nil || info.Size() != int64(at) {
					t.Fatalf("kept: %v, %v", info, err)
				}
			} else {
				wantCache(t, dir)
			}
			if err := get(); err != nil {
				t.Fatal(err)
			}
			wantCache(t, dir, "big.gz", "small.gz")
			if len(asked) != 2 || asked[1] != want {
				t.Errorf("asked for %q, want %q the second time", asked, want)
			}
			if want != "" && reported[0] != int64(at) {
				t.Errorf("progress begins at %d, want %d", reported[0], at)
			}
		})
	}
}

// A server whose file is another one by now, or that answers with another range than
// was asked for, is asked for the whole; nothing is stuck for ever.
func TestADownloadRestartsIfRangesAreRejected(t *testing.T) {
	for name, reject := range map[string]http.HandlerFunc{
		"416": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestedRangeNotSatisfiable) },
		"another range": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Range", "bytes 7-9/10")
			w.WriteHeader(http.StatusPartialContent)
		},
		"another file": func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(bytes.Repeat([]byte("x"), 640_000)))
		},
	} {
		dir := tempTree(t, map[string][]byte{"toy/.big.gz.partial": content["big.gz"][:300_000]})
		url, _ := mirror(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Range") != "" {
				reject(w, r)
				return
			}
			w.Write(content[filepath.Base(r.URL.Path)])
		})
		if err := downloadToy(t.Context(), dir, time.Minute, url); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		wantCache(t, dir, "big.gz", "small.gz")
	}
}

func TestAProcessThatHangsDoesNotBlockADownload(t *testing.T) {
	dir := tempTree(t, map[string][]byte{"toy/.big.gz.partial": []byte("of the other process")})
	lock, err := files.Lock(filepath.Join(dir, "toy", ".big.gz.lock"), os.O_CREATE)
	if err != nil {
		t.Skip(err)
	}
	defer lock.Close()
	f := toyDownloader(filepath.Join(dir, "toy"), localSource(tempTree(t, content)))
	f.patience = 0
	if err := errors.Join(f.run(t.Context(), toyFiles()), os.Remove(filepath.Join(dir, "toy", ".big.gz.partial"))); err != nil {
		t.Fatal(err)
	}
	wantCache(t, dir, "big.gz", "small.gz")
}

// FuzzResume continues any broken download from a source with any answers. The result is the
// right file or an error.
func FuzzResume(f *testing.F) {
	whole := []byte(strings.Repeat("0123456789abcdef", 20))
	f.Add(whole[:100], whole[100:], int64(100), true)
	f.Add(whole[:100], whole, int64(0), true)
	f.Add([]byte("rotten"), whole[6:], int64(6), true)
	f.Add(whole, []byte("x"), int64(0), false)
	f.Add([]byte{}, whole[:7], int64(0), false)
	fuzz.Run(f, func(t *testing.T, left, comes []byte, at int64, kept bool) {
		dir := t.TempDir()
		sum := sha256.Sum256(whole)
		file := File{"f", int64(len(whole)), hex.EncodeToString(sum[:])}
		if !kept {
			left = nil
		}
		if err := os.WriteFile(filepath.Join(dir, ".f.partial"), left, 0o644); err != nil {
			t.Fatal(err)
		}
		err := toyDownloader(dir, &sourceOf{comes, at}).run(t.Context(), []File{file})
		got, there := os.ReadFile(filepath.Join(dir, "f"))
		if (err == nil) != (there == nil) || err == nil && !bytes.Equal(got, whole) {
			t.Fatalf("%v, and the file: %v, %q", err, there, got)
		}
		files, err := os.ReadDir(dir)
		if err != nil || len(files) > 2 {
			t.Fatalf("%v is left, %v", files, err)
		}
	})
}

// sourceOf gives bytes and says that they begin at an offset; from there on only if
// it was asked for.
type sourceOf struct {
	b  []byte
	at int64
}

func (*sourceOf) String() string { return "source" }

func (s *sourceOf) open(_ context.Context, _ File, from int64) (io.ReadCloser, int64, error) {
	at := int64(0)
	if s.at == from {
		at = from
	}
	return io.NopCloser(bytes.NewReader(s.b)), at, nil
}

func TestFilesAreCopiedFromALocalDirectory(t *testing.T) {
	dir := t.TempDir()
	c := toyConfig(filepath.Join(dir, "toy"))
	c.From = tempTree(t, content)
	if err := Files(t.Context(), c, toyFiles()); err != nil {
		t.Fatal(err)
	}
	wantCache(t, dir, "big.gz", "small.gz")
}

func TestTwoHostsMayShareAPartialFile(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("an open file can't be renamed")
	}
	path := filepath.Join(t.TempDir(), "a")
	fast := Transfer{Path: path, Part: path + ".part", Size: 4, Check: func(io.Reader) error { return nil }, Progress: func(int64) {}}
	fast.Open = func(int64) (io.ReadCloser, int64, error) { return io.NopCloser(strings.NewReader("text")), 0, nil }
	slow := fast
	slow.Open = func(int64) (io.ReadCloser, int64, error) {
		return io.NopCloser(strings.NewReader("te")), 0, fast.Run(t.Context())
	}
	err := slow.Run(t.Context())
	if text, unread := os.ReadFile(path); err != nil || string(text) != "text" {
		t.Errorf("got %q (%v), and the slower transfer returned %v", text, unread, err)
	}
}
