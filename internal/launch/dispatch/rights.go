package dispatch

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/run"
)

// neededRights are the arguments of "kubectl auth can-i" without which a run cannot be created, used and deleted.
var neededRights = []string{
	"create statefulset", "list statefulset", "delete statefulset",
	"create service", "get service", "list service", "delete service",
	"get pod", "create pod --subresource=exec", "list persistentvolumeclaim", "delete persistentvolumeclaim",
}

const (
	networkPolicy    = "NetworkPolicy"
	disruptionBudget = "PodDisruptionBudget"
)

// optionalKinds are the objects that a run can do without.
var optionalKinds = []string{networkPolicy, disruptionBudget}

// checkRights fails if the user lacks a needed right. It returns the optionalKinds that the user may not manage.
func (p *Pods) checkRights(ctx context.Context) (omitted []string, err error) {
	denied, err := p.denied(ctx, neededRights)
	if err != nil {
		return nil, err
	}
	if len(denied) > 0 {
		return nil, run.Invalid("nothing was created, since you lack these rights in the namespace %s: %s "+
			"(the guide on Kubernetes has a Role)", p.Namespace, strings.ReplaceAll(strings.Join(denied, ", "), " --subresource=", "/"))
	}
	return p.deniedKinds(ctx, "create", "get", "list", "delete")
}

// deniedKinds returns the optionalKinds for which the user lacks one of some verbs.
func (p *Pods) deniedKinds(ctx context.Context, verbs ...string) (all []string, err error) {
	for _, kind := range optionalKinds {
		var rights []string
		for _, verb := range verbs {
			rights = append(rights, verb+" "+strings.ToLower(kind))
		}
		denied, err := p.denied(ctx, rights)
		if err != nil {
			return nil, err
		}
		if len(denied) > 0 {
			all = append(all, kind)
		}
	}
	return all, nil
}

// denied returns the rights that the user lacks.
func (p *Pods) denied(ctx context.Context, rights []string) ([]string, error) {
	denied := make([]string, len(rights))
	errs := each(len(rights), func(i int) error {
		out, err := p.kubectl(ctx, nil, strings.Fields("auth can-i "+rights[i])...)
		if bytes.HasPrefix(out, []byte("no")) { // kubectl then exits with 1
			denied[i], err = rights[i], nil
		}
		return err
	})
	return slices.DeleteFunc(denied, func(right string) bool { return right == "" }), cmp.Or(errs...)
}

// user returns the user's name in the cluster, or the local name if the cluster does not tell.
func (p *Pods) user(ctx context.Context) string {
	var review struct {
		Status struct{ UserInfo struct{ Username string } }
	}
	if err := p.get(ctx, &review, "auth", "whoami"); err != nil {
		return localOwner()
	}
	return cmp.Or(review.Status.UserInfo.Username, localOwner())
}
