package bucket_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
)

// environment returns a getenv for a service with some variables changed. Without AWS_EC2_METADATA_DISABLED=false, no test can
// reach the address of a machine's role.
func environment(service string, changes ...string) func(string) string {
	env := map[string]string{"AWS_ENDPOINT_URL": service, "AWS_ACCESS_KEY_ID": fakes3.Key, "AWS_SECRET_ACCESS_KEY": "secret"}
	for _, c := range changes {
		key, value, _ := strings.Cut(c, "=")
		env[key] = value
	}
	return func(key string) string { return env[key] }
}

func serve(t *testing.T, s *fakes3.Server) string {
	t.Helper()
	s.Bucket = "models"
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return server.URL
}

func open(t *testing.T, service, address string) *bucket.Bucket {
	t.Helper()
	b, err := bucket.Open(address, environment(service))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestObjectsComeBackAsTheyWere(t *testing.T) {
	t.Parallel()
	s := &fakes3.Server{}
	b, ctx := open(t, serve(t, s), "s3://models/a/b/"), t.Context()
	large := bytes.Repeat([]byte("0123456789abcdef"), 17<<16) // 17 MiB: two parts
	for name, content := range map[string][]byte{"small": []byte("x"), "dir/large": large, "empty": {}} {
		if err := b.Put(ctx, name, bytes.NewReader(content), int64(len(content)), "the sum"); err != nil {
			t.Fatal(err)
		}
		r, size, err := b.Get(ctx, name, 0)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil || size != int64(len(content)) || !bytes.Equal(got, content) {
			t.Fatalf("%s: %d of %d bytes, %v", name, len(got), size, err)
		}
	}
	if size, sum, err := b.Stat(ctx, "small"); size != 1 || sum != "the sum" || err != nil {
		t.Error(size, sum, err)
	}
	r, size, err := b.Get(ctx, "dir/large", int64(len(large)-3))
	if err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(r); string(rest) != "def" || size != 3 || err != nil {
		t.Errorf("%q, %d, %v", rest, size, err)
	}
	if names := strings.Join(s.Names(), " "); names != "a/b/dir/large a/b/empty a/b/small" {
		t.Error(names)
	}
	if err := b.Delete(ctx, "small"); err != nil {
		t.Error(err)
	}
	if _, _, err := b.Get(ctx, "small", 0); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestAListingHasAllPages(t *testing.T) {
	t.Parallel()
	b, ctx := open(t, serve(t, &fakes3.Server{}), "s3://models"), t.Context()
	for _, c := range "abcdefghijklmnopqrstuvwxyz" {
		if err := b.PutNew(ctx, "run/"+string(c), []byte{1, 2}); err != nil {
			t.Fatal(err)
		}
	}
	all, err := b.List(ctx, "run/")
	if err != nil || len(all) != 26 || all[25].Name != "run/z" || all[25].Size != 2 || time.Since(all[25].Modified) > time.Minute {
		t.Error(all, err)
	}
	if err := b.PutNew(ctx, "run/a", nil); !errors.Is(err, fs.ErrExist) {
		t.Error(err)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	service := serve(t, &fakes3.Server{})
	files := t.TempDir()
	config := filepath.Join(files, "config")
	if err := os.WriteFile(config, []byte("[profile other]\nregion = eu-west-1\n[profile role]\nrole_arn = x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	none := []string{"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "HOME=" + files}
	tests := []struct {
		address string
		changes []string
		kind    error
		want    string
	}{
		{"s3://other/x", nil, fs.ErrInvalid, `there is no bucket "other" at ` + service},
		{"s3://models/x", []string{"AWS_ACCESS_KEY_ID=nobody"}, fs.ErrPermission, service + " returned InvalidAccessKeyId"},
		{"s3://models/x", []string{"AWS_ENDPOINT_URL=" + strings.Replace(service, "http", "https", 1)}, fs.ErrInvalid, "uses http, not https"},
		{"s3://models/x", []string{"AWS_ENDPOINT_URL=localhost:9000"}, fs.ErrInvalid, "expected a URL such as https://HOST:PORT"},
		{"s3://", nil, fs.ErrInvalid, "expected s3://BUCKET/PREFIX"},
		{"s3://models/x", none, fs.ErrPermission, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"s3://models/x", []string{"AWS_SECRET_ACCESS_KEY="}, fs.ErrPermission, "only one of AWS_ACCESS_KEY_ID"},
		{"s3://models/x", append(none, "AWS_PROFILE=mine", "AWS_CONFIG_FILE="+config), fs.ErrPermission, `no profile "mine"`},
		{"s3://models/x", append(none, "AWS_PROFILE=role", "AWS_CONFIG_FILE="+config), fs.ErrPermission, "export-credentials"},
		{"s3://models/x", []string{"AWS_CA_BUNDLE=" + config}, fs.ErrInvalid, "contains no certificate"},
	}
	for _, test := range tests {
		b, err := bucket.Open(test.address, environment(service, test.changes...))
		if err == nil {
			_, err = b.List(t.Context(), "")
		}
		if !errors.Is(err, test.kind) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s %q:\ngot  %v\nwant %s", test.address, test.changes, err, test.want)
		}
	}
}

func TestASourceTriesAgain(t *testing.T) {
	t.Parallel()
	var busy atomic.Int32
	s := &fakes3.Server{Before: func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || busy.Add(-1) < 0 {
			return false
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	}}
	src := bucket.Source{Bucket: open(t, serve(t, s), "s3://models/data")}
	text := []byte("0123456789")
	if err := src.Put(t.Context(), "train/shard", bytes.NewReader(text), 10, ""); err != nil {
		t.Fatal(err)
	}
	busy.Store(4)
	whole, err := src.Whole(t.Context(), "train/shard", 10, func(got []byte) error { return nil })
	if string(whole) != string(text) || err != nil {
		t.Errorf("%q, %v", whole, err)
	}
	dst := make([]byte, 4)
	if n, err := src.Part(t.Context(), "train/shard", 3, dst, func(int) error { return nil }); n != 4 || string(dst) != "3456" || err != nil {
		t.Errorf("%q, %v", dst, err)
	}
	asked := 0
	if _, err := src.Whole(t.Context(), "train/shard", 10, func([]byte) error { asked++; return errors.New("corrupt") }); err == nil || asked != 1 {
		t.Errorf("%v after %d checks, want one", err, asked)
	}
	if _, err := src.Whole(t.Context(), "train/none", 10, nil); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
