package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/deploy/k8s"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Manifests returns the Kubernetes objects for a run. If the user applies them, [Train] uses them instead of
// creating its own.
func Manifests(ctx context.Context, node runner.Request, k Kubernetes) ([]byte, error) {
	if err := node.Device.CheckJob(node.Job); err != nil {
		return nil, err
	}
	l, err := openLocal(ctx, node, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer l.close()
	return printedManifests(ctx, l.dir, k, plan{source: l})
}

// printedManifests returns the objects that a user can apply for some work.
func printedManifests(ctx context.Context, dir rundir.Dir, k Kubernetes, p plan) ([]byte, error) {
	annotations := map[string]string{runAnnotation: anyRun}
	return overlay{Kubernetes: k, name: appliedName(dir, p.source), plan: p, annotations: annotations}.render(ctx)
}

// appliedName returns the name of the objects that a user applies. The run has no ID yet.
func appliedName(dir rundir.Dir, s source) string {
	return objectName(rundir.Name(string(dir)), fmt.Sprintf("%.3x", s.fingerprint()))
}

// objectName returns the name of the objects that dlnode creates for the run. No other run has that name.
func (r *record) objectName() string { return objectName(r.Label.Name, r.ID) }

var notInObjectNames = regexp.MustCompile(`[^a-z0-9]+`)

// objectName returns a name that is short enough for the labels that Kubernetes derives from it.
func objectName(name, suffix string) string {
	name = notInObjectNames.ReplaceAllString(strings.ToLower(name), "-")
	return strings.Trim(fmt.Sprintf("dlnode-%.24s", strings.Trim(name, "-")), "-") + "-" + suffix
}

// An overlay has the values of a run for the kustomization deploy/k8s/command.
type overlay struct {
	Kubernetes
	plan
	name        string
	annotations map[string]string
	omitted     []string // kinds of objects
}

// render returns the objects as YAML.
func (k overlay) render(ctx context.Context) (_ []byte, err error) {
	text, err := k.kustomization()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "dlnode-k8s-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, files.RemoveAll(dir)) }()
	if err := os.CopyFS(filepath.Join(dir, "k8s"), k8s.Kustomizations); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), text, 0o600); err != nil {
		return nil, err
	}
	objects, err := new(Pods).kubectl(ctx, nil, "kustomize", dir)
	if err != nil && k.Patch != "" {
		err = run.Invalid("--kubernetes-patch: %s: %w", k.Patch, err)
	}
	return objects, err
}

type object = map[string]any

// volumeName is the name of the template of the volume claims.
const volumeName = "data"

// kustomization returns the overlay as JSON, so that no text becomes syntax.
func (k overlay) kustomization() ([]byte, error) {
	const container, mebi, gibi = "/spec/template/spec/containers/0", 1 << 20, 1 << 30
	var patches []object
	var failure error
	add := func(kind string, patch any) {
		text, err := json.Marshal(patch)
		patches, failure = append(patches, object{"target": object{"kind": kind}, "patch": string(text)}), cmp.Or(failure, err)
	}
	set := func(path string, value any) object { return object{"op": "replace", "path": path, "value": value} }
	memoryBytes, storageBytes := k.source.needs(k.Kubernetes)
	memory, storage := fmt.Sprint((memoryBytes/(256*mebi)+1)*256, "Mi"), fmt.Sprint(storageBytes/gibi+1, "Gi")
	volume := object{"accessModes": []string{"ReadWriteOnce"}, "resources": object{"requests": object{"storage": storage}}}
	if k.StorageClass != "" {
		volume["storageClassName"] = k.StorageClass
	}
	claim := object{"metadata": object{"name": volumeName, "annotations": k.annotations}, "spec": volume}
	limits := object{"memory": memory}
	if k.GPUs > 0 {
		limits["nvidia.com/gpu"] = strconv.Itoa(k.GPUs)
	}
	requests := object{"cpu": strconv.Itoa(k.CPUs), "memory": memory}
	add("StatefulSet", []object{
		set("/spec/replicas", k.Pods),
		set(container+"/image", k.Image),
		set(container+"/resources", object{"requests": requests, "limits": limits}),
		set("/spec/volumeClaimTemplates/0", claim),
	})
	if k.BucketSecret != "" {
		variables := []object{{"secretRef": object{"name": k.BucketSecret}}}
		add("StatefulSet", []object{{"op": "add", "path": container + "/envFrom", "value": variables}})
	}
	if k.allPorts || k.GPUs > 1 { // each further GPU has a node with its own ports
		add(networkPolicy, []object{{"op": "remove", "path": "/spec/ingress/0/ports"}})
	}
	for _, kind := range k.omitted {
		add(kind, object{"$patch": "delete", "apiVersion": "v1", "kind": kind, "metadata": object{"name": "any"}})
	}
	if k.Patch != "" {
		patch, err := readPatch(k.Patch)
		if err != nil {
			return nil, run.Invalid("--kubernetes-patch: %w", err)
		}
		completeClaim(patch, claim)
		add("StatefulSet", patch)
	}
	if failure != nil {
		return nil, run.Invalid("--kubernetes-patch: %s: %w", k.Patch, failure)
	}
	return json.Marshal(object{
		"resources": []string{"k8s/command"}, "nameSuffix": strings.TrimPrefix(k.name, "dlnode"),
		"commonAnnotations": k.annotations, "patches": patches,
	})
}

// completeClaim adds the fields that a patch leaves out of the volume claim. Kubernetes does not merge that list, but
// replaces it.
func completeClaim(patch any, claim object) {
	field := func(of any, name string) any {
		fields, _ := of.(object)
		return fields[name]
	}
	claims, _ := field(field(patch, "spec"), "volumeClaimTemplates").([]any)
	for _, given := range claims {
		if name := field(field(given, "metadata"), "name"); name == nil || name == volumeName {
			addDefaults(given, claim)
		}
	}
}

// addDefaults copies the fields that an object lacks, recursively. It ignores other values.
func addDefaults(to, defaults any) {
	given, _ := to.(object)
	all, _ := defaults.(object)
	for name, value := range all {
		if old, has := given[name]; has {
			addDefaults(old, value)
		} else if given != nil {
			given[name] = value
		}
	}
}

// readPatch reads a patch as "kubectl patch" takes it: a part of the StatefulSet, or a list of operations.
func readPatch(path string) (patch any, err error) {
	text, err := files.ReadFile(path, 1<<20)
	if err != nil {
		return nil, err
	}
	if text, _, err = charset.Decode(text, ""); err == nil {
		err = yaml.Unmarshal(text, &patch)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if _, isList := patch.([]any); isList {
		return patch, nil
	}
	part, _ := patch.(object)
	if part["spec"] == nil && part["metadata"] == nil {
		return nil, fmt.Errorf("%s has no spec (want a part of a StatefulSet, such as spec: {template: {spec: {tolerations: [...]}}})", path)
	}
	metadata, _ := part["metadata"].(object)
	named := object{"name": "dlnode"}
	maps.Copy(named, metadata)
	part["apiVersion"], part["kind"], part["metadata"] = "apps/v1", "StatefulSet", named
	return part, nil
}

// memoryOf returns the bytes that a pod needs: the estimate for a node, and room for the process that serves the client.
// sharing is the number of pods that together must be able to hold a batch.
func memoryOf(t *step.Task, threads, sharing int) int64 {
	const serving = 128 << 20
	beside := agent.DataBytes(t) + t.EpochCopyBytes(false) + t.EpochPredictorBytes(threads)
	node := runner.PeakBytes(t, threads, step.ManyNodes, sharing, beside)
	return node + node/8 + serving
}

// storageOf returns an upper bound of the bytes in a pod's volume: the data, the initial state while it is copied and
// stored, and the checkpoints. If the job keeps all checkpoints, it plans for twenty. nodes is as for cachedBytes.
func storageOf(t *step.Task, nodes int) int64 {
	const journals = 512 << 20
	checkpoints := int64(cmp.Or(t.Job.Checkpoint.Keep, 20) + 3)
	return cachedBytes(t, nodes) + 2*t.HeldBytes() + checkpoints*t.StateBytes() + journals
}

// cachedBytes returns the space for the data. A pod stores all of it, except that it needs only its own shards of a
// table in a bucket. nodes is the least number of pods that share these.
func cachedBytes(t *step.Task, nodes int) int64 {
	withReserve := func(size int64) int64 { return size + size/4 } // the cache leaves a fifth of the disk free
	if probeOf(t) != nil {
		return withReserve(t.CacheBytes(nodes))
	}
	if t.Supply.Groups > 0 {
		return withReserve(dataset.RemoteBytes(t.AllData))
	}
	samples, info := t.AllData.Len(), t.Train.Info()
	if t.Test != nil {
		samples += t.Test.Len()
	}
	return 4 * int64(samples) * int64(info.InputLen()+info.Target)
}
