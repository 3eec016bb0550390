package bucket_test

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
)

// setenv replaces all AWS settings by those for a service, with some variables changed. The instance metadata service is disabled.
func setenv(t *testing.T, service string, changes ...string) {
	for _, pair := range os.Environ() {
		if key, _, _ := strings.Cut(pair, "="); strings.HasPrefix(key, "AWS_") {
			t.Setenv(key, "")
		}
	}
	none := filepath.Join(t.TempDir(), "none")
	for _, pair := range append([]string{
		"AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE=" + none, "AWS_SHARED_CREDENTIALS_FILE=" + none,
		"AWS_ENDPOINT_URL=" + service, "AWS_ACCESS_KEY_ID=" + fakes3.Key, "AWS_SECRET_ACCESS_KEY=secret",
	}, changes...) {
		key, value, _ := strings.Cut(pair, "=")
		t.Setenv(key, value)
	}
}

// profiles writes a configuration file, and returns changes for setenv by which the credentials come from there.
func profiles(t *testing.T, text string, changes ...string) []string {
	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return append([]string{"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_CONFIG_FILE=" + path}, changes...)
}

func serve(t *testing.T, s *fakes3.Server) string {
	t.Helper()
	s.Bucket = "models"
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return server.URL
}

func open(t *testing.T, service, address string, changes ...string) *bucket.Bucket {
	t.Helper()
	setenv(t, service, changes...)
	b, err := bucket.Open(address)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestObjectsComeBackAsTheyWere(t *testing.T) {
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
	service := serve(t, &fakes3.Server{})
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
		{"s3://models/x", profiles(t, ""), fs.ErrPermission, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"s3://models/x", []string{"AWS_SECRET_ACCESS_KEY="}, fs.ErrPermission, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"s3://models/x", profiles(t, "", "AWS_PROFILE=mine"), fs.ErrInvalid, "profile, mine"},
		{"s3://models/x", profiles(t, "[default]\ncredential_process = exit 3\n"), fs.ErrPermission, "cannot get credentials"},
		{"s3://models/x", []string{"AWS_CA_BUNDLE=bucket_test.go"}, fs.ErrInvalid, "CA bundle"},
	}
	for _, test := range tests {
		setenv(t, service, test.changes...)
		b, err := bucket.Open(test.address)
		if err == nil {
			_, err = b.List(t.Context(), "")
		}
		if !errors.Is(err, test.kind) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s %q:\ngot  %v\nwant %s", test.address, test.changes, err, test.want)
		}
	}
}

func TestASourceTriesAgain(t *testing.T) {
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

func TestASilentSourceHasALimit(t *testing.T) {
	s := &fakes3.Server{Before: func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	}}
	src := bucket.Source{Bucket: open(t, serve(t, s), "s3://models/data")}
	const want = "s3://models/data has not answered for 0 seconds"
	if err := src.Await(t.Context(), "index", 50*time.Millisecond); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// probe starts and stops a Mirror, which tries all kinds of requests.
func probe(t *testing.T, b *bucket.Bucket) error {
	m, err := mirror.Open(t.Context(), mirror.Config{Objects: b})
	if err != nil {
		return err
	}
	return m.Close(t.Context())
}

// rejecting returns a service that answers some requests with an error.
func rejecting(status int, code string, rejects func(*http.Request) bool) *fakes3.Server {
	return &fakes3.Server{Before: func(w http.ResponseWriter, r *http.Request) bool {
		if rejects(r) {
			http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
		}
		return rejects(r)
	}}
}

func TestAMissingPermissionIsFoundAtTheStart(t *testing.T) {
	for doing, rejects := range map[string]func(*http.Request) bool{
		"write": func(r *http.Request) bool { return r.Method == http.MethodPut },
		"list":  func(r *http.Request) bool { return r.URL.Query().Has("list-type") },
		"read":  func(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.RawQuery == "" },
	} {
		s := rejecting(http.StatusForbidden, "AccessDenied", rejects)
		err := probe(t, open(t, serve(t, s), "s3://models/a"))
		if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), doing+" s3://models/a/") || doing == "read" && len(s.Names()) > 0 {
			t.Errorf("without the permission to %s: %v; the bucket has %q", doing, err, s.Names())
		}
	}
}

func TestADirectoryBucketIsListedByWholeDirectories(t *testing.T) {
	s := rejecting(http.StatusBadRequest, "InvalidRequest", func(r *http.Request) bool {
		return r.URL.Query().Has("prefix") && !strings.HasSuffix(r.URL.Query().Get("prefix"), "/")
	})
	if err := probe(t, open(t, serve(t, s), "s3://models/a")); err != nil || len(s.Names()) > 0 {
		t.Errorf("%v; the bucket has %q", err, s.Names())
	}
}

func TestACredentialProcessRunsOnceIfItsKeysDoNotExpire(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs a shell")
	}
	service := serve(t, &fakes3.Server{})
	t.Chdir(t.TempDir())
	script := "#!/bin/sh\necho \"$*\" >> calls\necho '{\"Version\": 1, \"AccessKeyId\": \"" + fakes3.Key + "\", \"SecretAccessKey\": \"x\"}'\n"
	if err := errors.Join(os.WriteFile("keys", []byte(script), 0o700), os.WriteFile("my keys", []byte(script), 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{`./keys`, `"./my keys" --name a`} {
		if err := probe(t, open(t, service, "s3://models/a", profiles(t, "[default]\ncredential_process = "+line+"\n")...)); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
	if calls, err := os.ReadFile("calls"); string(calls) != "\n--name a\n" {
		t.Errorf("the calls had the arguments %q (%v)", calls, err)
	}
}

func TestAProfileAssumesARole(t *testing.T) {
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>"+fakes3.Key+"</AccessKeyId><SecretAccessKey>x</SecretAccessKey>"+
			"<SessionToken>y</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>")
	}))
	defer sts.Close()
	const text = "[default]\nrole_arn = arn:aws:iam::123456789012:role/train\nsource_profile = me\n[profile me]\naws_access_key_id = me\naws_secret_access_key = x\n"
	if err := probe(t, open(t, serve(t, &fakes3.Server{}), "s3://models/a", profiles(t, text, "AWS_ENDPOINT_URL_STS="+sts.URL)...)); err != nil {
		t.Error(err)
	}
}

func TestTheMostSpecificEndpointIsUsed(t *testing.T) {
	right, wrong := serve(t, &fakes3.Server{}), serve(t, rejecting(http.StatusForbidden, "AccessDenied", func(*http.Request) bool { return true }))
	profile := func(general, s3 string) string {
		return "[default]\naws_access_key_id = " + fakes3.Key + "\naws_secret_access_key = x\nendpoint_url = " + general +
			"\nservices = mine\n[services mine]\n" + s3 + "\n"
	}
	for name, changes := range map[string][]string{
		"profile":             profiles(t, profile(right, "sts =\n  endpoint_url = "+wrong)),
		"services":            profiles(t, profile(wrong, "s3 =\n  endpoint_url = "+right)),
		"AWS_ENDPOINT_URL":    profiles(t, profile(wrong, "s3 =\n  endpoint_url = "+wrong), "AWS_ENDPOINT_URL="+right),
		"AWS_ENDPOINT_URL_S3": {"AWS_ENDPOINT_URL=" + wrong, "AWS_ENDPOINT_URL_S3=" + right},
	} {
		if _, err := open(t, "", "s3://models", changes...).List(t.Context(), ""); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestACABundleIsTrusted(t *testing.T) {
	server := httptest.NewUnstartedServer(&fakes3.Server{Bucket: "models"})
	server.EnableHTTP2, server.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}} // as MinIO, R2 and most proxies
	server.StartTLS()
	defer server.Close()
	path := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := probe(t, open(t, server.URL, "s3://models", "AWS_CA_BUNDLE="+path)); err != nil {
		t.Error(err)
	}
}

func TestARejectedKeyIsReadAgain(t *testing.T) {
	profile := func(key string) string {
		return "[default]\naws_access_key_id = " + key + "\naws_secret_access_key = secret\n"
	}
	s, ctx := &fakes3.Server{}, t.Context()
	s.Add("a", []byte("text"))
	service := serve(t, s)
	for name, request := range map[string]func(*bucket.Bucket) error{
		"list": func(b *bucket.Bucket) error { _, err := b.List(ctx, ""); return err },
		"stat": func(b *bucket.Bucket) error { _, _, err := b.Stat(ctx, "a"); return err },
		"put":  func(b *bucket.Bucket) error { return b.Put(ctx, "b", strings.NewReader("text"), 4, "") },
		"read": func(b *bucket.Bucket) error {
			_, err := bucket.Source{Bucket: b}.Part(ctx, "a", 0, make([]byte, 4), func(int) error { return nil })
			return err
		},
	} {
		old := profiles(t, profile("old"))
		b := open(t, service, "s3://models", old...)
		if err := request(open(t, service, "s3://models", old...)); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s with the old key: %v", name, err)
		}
		if err := os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(profile(fakes3.Key)), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := request(b); err != nil {
			t.Errorf("%s with a new key in the file: %v", name, err)
		}
	}
}
