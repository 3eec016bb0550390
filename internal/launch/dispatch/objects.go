package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/run"
)

// The annotations of a run's objects.
const (
	runAnnotation     = "dlnode/run" // the run's ID, or anyRun
	ownerAnnotation   = "dlnode/owner"
	nameAnnotation    = "dlnode/name"
	optionsAnnotation = "dlnode/options" // Pods.Created as JSON

	anyRun = "any" // marks the objects of --print-manifests, which serve the first run that asks for them
)

// statefulSet has the fields of a StatefulSet that say whose it is, and what it reserves.
type statefulSet struct {
	Metadata struct {
		Name, UID         string
		CreationTimestamp time.Time
		Annotations       map[string]string
	}
	Spec struct {
		Replicas int
		Template struct {
			Spec struct{ Containers []container }
		}
	}
}

type container struct {
	Args      []string
	Resources struct{ Requests struct{ CPU string } }
}

func (s *statefulSet) pods() (names []string) {
	for i := range s.Spec.Replicas {
		names = append(names, fmt.Sprintf("%s-%d", s.Metadata.Name, i))
	}
	return names
}

// run describes the run of a StatefulSet in a namespace, without asking its pods.
func (s *statefulSet) run(in Pods) *Run {
	notes := s.Metadata.Annotations
	in.Name, in.UID = s.Metadata.Name, s.Metadata.UID
	r := &Run{
		Name: cmp.Or(notes[nameAnnotation], in.Name), Owner: notes[ownerAnnotation], Started: s.Metadata.CreationTimestamp,
		State: "unknown", Machines: s.pods(), pods: &in,
	}
	if json.Unmarshal([]byte(notes[optionsAnnotation]), &in.Created) == nil { // otherwise a user has applied it
		r.ID = notes[runAnnotation]
	}
	for _, c := range s.Spec.Template.Spec.Containers {
		if cpus, err := strconv.ParseFloat(strings.Replace(c.Resources.Requests.CPU, "m", "e-3", 1), 64); err == nil {
			r.CPUs += cpus * float64(s.Spec.Replicas)
		}
	}
	return r
}

// statefulSet returns the StatefulSet with the run's name, or nil.
func (p *Pods) statefulSet(ctx context.Context) (set *statefulSet, err error) {
	err = p.get(ctx, &set, "get", "statefulset", p.Name, "--ignore-not-found")
	return set, err
}

// statefulSets returns the StatefulSets in the namespace whose pods wait for a client's orders.
func (p *Pods) statefulSets(ctx context.Context) ([]*statefulSet, error) {
	var list struct{ Items []*statefulSet }
	err := p.get(ctx, &list, "get", "statefulset")
	keeps := func(c container) bool { return len(c.Args) > 2 && c.Args[0] == "host" && c.Args[1] == "keep" }
	return slices.DeleteFunc(list.Items, func(s *statefulSet) bool {
		return !slices.ContainsFunc(s.Spec.Template.Spec.Containers, keeps)
	}), err
}

// find returns the StatefulSet of the run with an ID, and updates the context to one that leads there. Contexts are
// renamed, and their names repeat among clusters. The result is nil if the run's cluster no longer has the StatefulSet.
func (p *Pods) find(ctx context.Context, id string) (*statefulSet, error) {
	contexts, err := readContexts(ctx)
	if err != nil {
		return nil, err
	}
	var lacking *Pods
	var failure error
	for _, at := range p.candidates(contexts) {
		sameServer := at.Server == p.Server || (p.Server == "" && at.Context == p.Context)
		at.Namespace, at.Name = p.Namespace, p.Name
		switch set, err := at.statefulSet(ctx); {
		case err != nil:
			failure = cmp.Or(failure, err)
		case set == nil && sameServer:
			lacking = cmp.Or(lacking, &at)
		case set != nil && p.owns(set, id, sameServer):
			p.Context, p.Server, p.UID = at.Context, at.Server, set.Metadata.UID
			return set, nil
		}
	}
	if lacking != nil {
		p.Context = lacking.Context
		return nil, nil
	}
	return nil, cmp.Or(failure, run.Invalid("kubectl no longer leads to the run's StatefulSet %s, "+
		"which was created in the context %q (%s): select the configuration of that cluster",
		p.Name, p.Context, cmp.Or(p.Server, "at an unknown address")))
}

// candidates returns the contexts that may lead to the run's cluster, the likeliest first. all[0] is the current context.
func (p *Pods) candidates(all []Pods) (likely []Pods) {
	for i, at := range all {
		if at.Context == p.Context {
			likely = slices.Insert(likely, 0, at)
		} else if i == 0 || at.Server == p.Server {
			likely = append(likely, at)
		}
	}
	return likely
}

// owns reports whether a StatefulSet with the run's name is that of the run with an ID.
func (p *Pods) owns(set *statefulSet, id string, sameServer bool) bool {
	switch set.Metadata.Annotations[runAnnotation] {
	case id:
		return true
	case anyRun: // the user may have applied it again
		return p.Created == nil && (sameServer || set.Metadata.UID == p.UID)
	case "": // of an early release, whose record has no UID; each pod checks the run's ID
		return p.UID == "" || set.Metadata.UID == p.UID
	}
	return false
}

// withVolumes returns the pods that have a volume claim, whether or not the pods exist.
func (p *Pods) withVolumes(ctx context.Context) (pods []string, err error) {
	out, err := p.kubectl(ctx, nil, "get", "persistentvolumeclaim", p.selector(), "--output=name")
	for claim := range strings.FieldsSeq(string(out)) {
		if pod, ok := strings.CutPrefix(claim, "persistentvolumeclaim/"+claimOf("")); ok {
			pods = append(pods, pod)
		}
	}
	return pods, err
}

func (p *Pods) selector() string { return "--selector=app.kubernetes.io/name=" + p.Name }

var (
	errNoObjects   = errors.New("the StatefulSet and its volumes no longer exist")
	errOnlyVolumes = errors.New("the StatefulSet no longer exists, but its volumes do")
)

// A noClusterError reports that kubectl does not reach the cluster of a run.
type noClusterError struct{ error }

func (e noClusterError) Unwrap() error { return e.error }
func (e noClusterError) Error() string {
	return e.error.Error() + "\nFor a cluster that will never return, see 'dlnode runs --help'"
}

// locatePods finds the run's StatefulSet, and lists its pods. It returns nil if the StatefulSet does not exist, and
// also an error if its pods may have trained.
func (c *client) locatePods(ctx context.Context) (*statefulSet, error) {
	p := c.rec.Pods
	set, err := p.find(ctx, c.rec.ID)
	if err != nil {
		return nil, noClusterError{err}
	}
	if set != nil {
		c.list(set.pods())
	}
	fetched := c.results != nil && c.results.local().Final
	if set != nil || !c.rec.Seeded || fetched {
		return set, nil
	}
	what := fmt.Sprintf("%s in the context %q", p.Name, p.Context)
	switch pods, err := p.withVolumes(ctx); {
	case err != nil:
		return nil, fmt.Errorf("%s: the StatefulSet no longer exists, and its volumes are unknown: %w", what, err)
	case len(pods) > 0:
		return nil, fmt.Errorf("%s: %w; the run's command continues from them", what, errOnlyVolumes)
	}
	return nil, fmt.Errorf("%s: %w. If that is the right cluster, this command makes the directory usable again:\n  %s",
		what, errNoObjects, advice.Dlnode("runs remove", string(c.dir)))
}

// providePods creates the objects of the run unless they exist, and adds pods if there are too few.
func (c *client) providePods(ctx context.Context, k Kubernetes) (err error) {
	if k.Patch != "" {
		patch, err := readPatch(k.Patch)
		if err != nil {
			return run.Invalid("--kubernetes-patch: %w", err)
		}
		k.PatchSum = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, patch)))
	}
	var set *statefulSet
	if c.rec.Pods == nil {
		set, err = c.choosePods(ctx, k.Pods)
	} else if set, err = c.locatePods(ctx); errors.Is(err, errOnlyVolumes) {
		err = nil
	}
	if err != nil {
		return err
	}
	p := c.rec.Pods
	if flag := c.unchangeable(k); flag != "" && set != nil {
		return run.Invalid("%s cannot change while the run has its pods: repeat the earlier command, or first stop the run:\n  %s",
			flag, stopCommand(c.dir))
	}
	if c.rec.hasEarlyPods() && c.settings.Threads != 0 {
		c.log.Warn("the pods have an earlier release, which ignores a change of --threads; to change it, first stop the run")
	}
	c.settings.Bind, c.settings.GRPC = ":"+access.GossipPort, ":"+access.GRPCPort
	c.settings.Threads = cmp.Or(c.settings.Threads, k.threads())
	switch {
	case set == nil || p.Applying:
		err = c.createObjects(ctx, k)
	case set.Spec.Replicas < k.Pods:
		_, err = p.kubectl(ctx, nil, "scale", "statefulset", p.Name, "--replicas="+strconv.Itoa(k.Pods))
	case set.Spec.Replicas > k.Pods:
		c.log.Warn(fmt.Sprintf("the run keeps its %d pods; to use %d, stop it and repeat the command",
			set.Spec.Replicas, k.Pods))
	}
	if err != nil {
		return err
	}
	return c.locate(ctx)
}

// unchangeable returns a flag whose new value cannot be applied to the existing pods, or "".
func (c *client) unchangeable(k Kubernetes) string {
	switch made := c.rec.Pods.Created; {
	case c.rec.hasEarlyPods() && c.settings.TensorBoard:
		return "--tensorboard"
	case made == nil:
	case made.Image != k.Image:
		return "--image"
	case made.CPUs != k.CPUs:
		return "--cpus"
	case made.GPUs != k.GPUs:
		return "--gpus"
	case made.StorageClass != k.StorageClass:
		return "--storage-class"
	case made.BucketSecret != k.BucketSecret:
		return "--bucket-secret"
	case made.PatchSum != k.PatchSum && (made.PatchSum != "" || made.Patch != k.Patch): // early records have no sum
		return "--kubernetes-patch"
	}
	return ""
}

// choosePods places a new run in kubectl's current namespace. It returns the StatefulSet that the user has applied for
// this work if no other run uses it, and otherwise nil.
func (c *client) choosePods(ctx context.Context, wanted int) (*statefulSet, error) {
	p, err := currentPods(ctx)
	if err != nil {
		return nil, err
	}
	p.Name = appliedName(c.dir, c.plan.source)
	applied, err := p.statefulSet(ctx)
	if err != nil {
		return nil, err
	}
	c.rec.Pods, c.rec.Label.Owner = p, p.user(ctx)
	sets, err := p.statefulSets(ctx)
	if err != nil {
		c.log.Info("the other runs in the namespace are unknown: " + err.Error())
	}
	for _, set := range sets {
		if r := set.run(*p); r.Owner == c.rec.Label.Owner {
			c.warnOfOtherRun(r.ID, host.Label{Owner: r.Owner, Name: r.Name}, "has "+ui.Plural(len(r.Machines), "pod"))
		} else if r.ID == "" && r.Name != p.Name && strings.HasPrefix(r.Name, objectName(c.rec.Label.Name, "")) {
			c.log.Info("the StatefulSet " + r.Name + " is not used, since it is for another job, other data or another release")
		}
	}
	if applied != nil {
		entries, _, err := c.entries(ctx, p, applied.pods()) // a pod that starts later checks the run's ID itself
		allAnswer := err == nil && applied.Spec.Replicas > 0
		printed := applied.Metadata.Annotations[runAnnotation] == anyRun // early releases did not mark their manifests
		scalesUnseen := err != nil && wanted > applied.Spec.Replicas
		if len(slices.Concat(entries...)) == 0 && (allAnswer || (printed && !scalesUnseen)) {
			p.UID = applied.Metadata.UID
			return applied, nil
		}
		c.log.Info("another run may use the StatefulSet " + p.Name + ", so this run gets its own")
	}
	p.Name = c.rec.objectName()
	return nil, nil
}

// createObjects creates the objects that the user may create. It records them first, so that a later command can
// complete or delete them.
func (c *client) createObjects(ctx context.Context, k Kubernetes) error {
	p := c.rec.Pods
	omitted, err := p.checkRights(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(omitted, networkPolicy) {
		c.log.Warn("you may not manage a NetworkPolicy, so other pods can reach the run's ports, which only its secret protects")
	}
	if p.Created != nil && !slices.Contains(omitted, disruptionBudget) { // applying it again needs the right to patch it
		name, err := p.kubectl(ctx, nil, "get", strings.ToLower(disruptionBudget), p.selector(), "--output=name")
		if err != nil {
			return err
		}
		if len(name) > 0 {
			omitted = append(omitted, disruptionBudget)
		}
	}
	options, err := json.Marshal(k)
	if err != nil {
		return err
	}
	objects, err := overlay{
		Kubernetes: k, name: p.Name, plan: c.plan, omitted: omitted,
		annotations: map[string]string{
			runAnnotation: c.rec.ID, ownerAnnotation: c.rec.Label.Owner, nameAnnotation: c.rec.Label.Name,
			optionsAnnotation: string(options),
		},
	}.render(ctx)
	if err != nil {
		return err
	}
	p.Created, p.Applying, p.UID = &k, true, ""
	if err := c.save(); err != nil {
		return err
	}
	_, err = p.kubectl(ctx, objects, "apply", "--filename=-")
	p.Applying = err != nil
	return err
}

// release deletes the objects of the run, with the volume claims.
func (p *Pods) release(ctx context.Context) error {
	omitted, err := p.deniedKinds(ctx, "list", "delete")
	if err != nil {
		return err
	}
	all := "statefulset,service,persistentvolumeclaim"
	for _, kind := range optionalKinds {
		if !slices.Contains(omitted, kind) {
			all += "," + strings.ToLower(kind)
		}
	}
	_, err = p.kubectl(ctx, nil, "delete", all, p.selector(), "--cascade=foreground")
	return err
}
