package bucket_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// A refusal is the result of every request to a service.
type refusal struct {
	status int
	cause  string // the code of the answer, or a part of err
	err    error
}

func (r refusal) RoundTrip(*http.Request) (*http.Response, error) {
	if r.err != nil {
		return nil, r.err
	}
	w := httptest.NewRecorder()
	w.WriteHeader(r.status)
	if r.cause != "" {
		w.Body.WriteString("<Error><Code>" + r.cause + "</Code></Error>")
	}
	return w.Result(), nil
}

func TestAStartAwaitsOnlyFailuresThatMayPass(t *testing.T) {
	setenv(t, serve(t, &fakes3.Server{})) // a rejection makes the client read the settings again
	alert := func(text string) refusal {
		return refusal{cause: text, err: &net.OpError{Op: "remote error", Err: errors.New(text)}}
	}
	unknownHost := refusal{cause: "typo.invalid", err: &net.DNSError{Name: "typo.invalid", IsNotFound: true}}
	for want, refusals := range map[error][]refusal{
		nil: { // a wait that names its cause
			{status: 408}, {status: 409}, {status: 429}, {status: 502}, unknownHost, alert("tls: internal error"),
			{status: 400, cause: "RequestTimeout"}, {status: 400, cause: "KMS.ThrottlingException"},
			{status: 400, cause: "BadDigest"}, {status: 400, cause: "IncompleteBody"},
		},
		fs.ErrPermission: {
			{status: 304}, {status: 400}, {status: 400, cause: "KMS.DisabledException"},
			{status: 400, cause: "ExpiredToken"}, {status: 400, cause: "TokenRefreshRequired"},
		},
		fs.ErrInvalid:         {alert("tls: handshake failure")},
		errors.ErrUnsupported: {{status: 501}},
	} {
		for _, r := range refusals {
			synctest.Test(t, func(t *testing.T) { r.checkStart(t, want) })
		}
	}
}

func (r refusal) checkStart(t *testing.T, want error) {
	b, err := bucket.OpenThrough(r, fakes3.Key, "s3://models/a")
	must(t, err)
	for name, start := range map[string]func(context.Context) (any, error){
		"data":        func(ctx context.Context) (any, error) { return bucket.Source{Bucket: b}.Whole(ctx, "a", 1, nil) },
		"checkpoints": func(ctx context.Context) (any, error) { return mirror.Open(ctx, mirror.Config{Objects: b}) },
	} {
		text := &testlog.Text{}
		ctx, cancel := context.WithTimeout(t.Context(), outageTime)
		_, err := start(retry.WithPatience(ctx, slog.New(slog.NewTextHandler(text, nil))))
		hasWaited := ctx.Err() != nil
		cancel()
		if want == nil && (!hasWaited || !strings.Contains(text.String(), r.cause)) {
			t.Errorf("%s, %+v: got %v, want a wait that names its cause:\n%s", name, r, err, text)
		}
		if want != nil && (hasWaited || !errors.Is(err, want)) {
			t.Errorf("%s, %+v: got %v (waited: %v), want %v", name, r, err, hasWaited, want)
		}
	}
}
