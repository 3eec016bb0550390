package hub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"

	"github.com/dlnode/dlnode/internal/data/httprange"
)

// unreachableError means that the Hub gave no answer, so the cache has to do.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// RoundTrip adds the token to requests for the endpoint. The Hub redirects downloads to other hosts, which must not see the token.
// The rule of http.Client would still send it to subdomains and to other ports.
func (s settings) RoundTrip(req *http.Request) (*http.Response, error) {
	if s.token != "" && req.URL.Scheme == s.endpoint.Scheme && req.URL.Host == s.endpoint.Host {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	return http.DefaultTransport.RoundTrip(req)
}

// get requests an address from byte offset from, and returns a successful response. The server may ignore the offset.
func (r *repository) get(ctx context.Context, address string, from int64) (*http.Response, error) {
	if r.offline {
		return nil, unreachableError{fmt.Errorf("not found locally or in the cache %s, and HF_HUB_OFFLINE prevents downloads", r.cache)}
	} else if r.env.Offline {
		return nil, unreachableError{fmt.Errorf("not found locally or in the cache %s, and offline mode prevents downloads", r.cache)}
	}
	client := httprange.Client{HTTP: &http.Client{Transport: r.settings}, Header: http.Header{"User-Agent": {"dlnode"}}, Stall: r.timeout}
	resp, err := client.Get(ctx, address, from, 0)
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if at, ok := errors.AsType[*url.Error](err); ok { // its address may be a signed redirect
			err = at.Err
		}
		return nil, unreachableError{fmt.Errorf("not found locally or in the cache, and %s is unreachable: %w", r.endpoint.Redacted(), err)}
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusPartialContent {
		return nil, errors.Join(r.explain(resp), resp.Body.Close())
	}
	return resp, nil
}

// explain returns the error of an unsuccessful response. The Hub does not distinguish a private model from a missing one.
func (r *repository) explain(resp *http.Response) error {
	page := r.endpoint.JoinPath(r.id).Redacted()
	login := "set HF_TOKEN or run `hf auth login`"
	if r.token != "" {
		login = "check that your token (HF_TOKEN or `hf auth login`) is valid and has access"
	}
	switch code, status := resp.Header.Get("X-Error-Code"), resp.StatusCode; {
	case code == "GatedRepo":
		return fmt.Errorf("the model is gated: request access at %s, and %s", page, login)
	case code == "RevisionNotFound":
		return fmt.Errorf("%s has no such branch, tag or commit", page)
	case status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusNotFound:
		return fmt.Errorf("not found locally or at %s (%s); check the name, and for a private model %s", page, resp.Status, login)
	}
	return unreachableError{fmt.Errorf("%s returned %s; try again later", r.endpoint.Redacted(), resp.Status)}
}

var nextPage = regexp.MustCompile(`<([^>]+)>;\s*rel="next"`)

// getJSON decodes an answer of the Hub's API, and returns the address of its next page, or "".
func (r *repository) getJSON(ctx context.Context, address string, v any) (next string, err error) {
	resp, err := r.get(ctx, address, 0)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() // only read from
	if err := json.NewDecoder(io.LimitReader(resp.Body, 32<<20)).Decode(v); err != nil {
		return "", unreachableError{fmt.Errorf("invalid answer from %s: %w", r.endpoint.Redacted(), err)}
	}
	if link := nextPage.FindStringSubmatch(resp.Header.Get("Link")); link != nil {
		next = link[1]
	}
	return next, nil
}
