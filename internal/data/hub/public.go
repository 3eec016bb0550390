package hub

import (
	"context"
	"log/slog"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// IsPublic reports whether name is a model on the Hub that anyone can download. A local, private or gated model is not,
// and neither is any model while the Hub cannot be asked.
func IsPublic(ctx context.Context, name string) bool {
	s, err := readSettings()
	if err != nil || !isOnHub(name, "") {
		return false
	}
	plain, _ := cutType(name)
	id, _, _ := strings.Cut(urls.HubName(plain), "@")
	return newRepository(id, s, dataset.Env{Log: slog.New(slog.DiscardHandler)}).isPublic(ctx)
}

// hasCredentials reports whether the requests to the Hub identify the user.
func (s settings) hasCredentials() bool { return s.token != "" || s.endpoint.User != nil }

// isPublic reports whether the Hub offers the repository to anonymous users. It asks only once.
func (r *repository) isPublic(ctx context.Context) bool {
	if r.public == nil {
		anonymous := *r
		anonymous.token, anonymous.endpoint, anonymous.canDoWithout = "", new(*r.endpoint), true
		anonymous.endpoint.User = nil
		var info struct {
			Private bool
			Gated   any // false, or how access is granted
		}
		address := anonymous.endpoint.JoinPath("api/models", r.id, "revision/main").String()
		_, err := anonymous.getJSON(ctx, address, &info)
		r.public = new(err == nil && !info.Private && (info.Gated == nil || info.Gated == false))
	}
	return *r.public
}
