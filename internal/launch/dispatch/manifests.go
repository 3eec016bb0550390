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

	"github.com/dlnode/dlnode/dataset/charset"
	"github.com/dlnode/dlnode/deploy/k8s"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Manifests returns the Kubernetes objects that [Train] would create for the same options, or uses if they exist.
func Manifests(ctx context.Context, node runner.Options, k Kubernetes) ([]byte, error) {
	l, err := openLocal(ctx, node, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer l.close()
	return manifests(ctx, objectName(l), k, l.task)
}

var notInObjectNames = regexp.MustCompile(`[^a-z0-9]+`)

// objectName returns the name of the objects of a run. It is short enough for the labels that Kubernetes derives from it.
func objectName(l *local) string {
	name := notInObjectNames.ReplaceAllString(strings.ToLower(rundir.Name(string(l.dir))), "-")
	return strings.Trim(fmt.Sprintf("dlnode-%.24s", strings.Trim(name, "-")), "-") + fmt.Sprintf("-%.3x", l.task.Trajectory)
}

// manifests renders the kustomization deploy/k8s/command for a run.
func manifests(ctx context.Context, name string, k Kubernetes, t *step.Task) (_ []byte, err error) {
	overlay, err := kustomization(name, k, t)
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
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), overlay, 0o600); err != nil {
		return nil, err
	}
	objects, err := new(Pods).kubectl(ctx, nil, "kustomize", dir)
	if err != nil && k.Patch != "" {
		err = run.Invalid("--kubernetes-patch: %s: %w", k.Patch, err)
	}
	return objects, err
}

type object = map[string]any

// kustomization returns the overlay with the values of a run, as JSON, so that no text becomes syntax.
func kustomization(name string, k Kubernetes, t *step.Task) ([]byte, error) {
	const container, mebi, gibi = "/spec/template/spec/containers/0", 1 << 20, 1 << 30
	set := func(path string, value any) object { return object{"op": "replace", "path": path, "value": value} }
	memory := fmt.Sprint((memoryOf(t, k.CPUs)/(256*mebi)+1)*256, "Mi")
	patches := []any{[]object{
		set("/spec/replicas", k.Pods),
		set(container+"/image", k.Image),
		set(container+"/resources", object{"requests": object{"cpu": strconv.Itoa(k.CPUs), "memory": memory}, "limits": object{"memory": memory}}),
		set("/spec/volumeClaimTemplates/0/spec/resources/requests/storage", fmt.Sprint(storageOf(t)/gibi+1, "Gi")),
	}}
	if k.Patch != "" {
		patch, err := readPatch(k.Patch)
		if err != nil {
			return nil, run.Invalid("--kubernetes-patch: %w", err)
		}
		patches = append(patches, patch)
	}
	for i, patch := range patches {
		text, err := json.Marshal(patch)
		if err != nil {
			return nil, run.Invalid("--kubernetes-patch: %s: %w", k.Patch, err)
		}
		patches[i] = object{"target": object{"kind": "StatefulSet"}, "patch": string(text)}
	}
	return json.Marshal(object{"resources": []string{"k8s/command"}, "nameSuffix": strings.TrimPrefix(name, "dlnode"), "patches": patches})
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
func memoryOf(t *step.Task, threads int) int64 {
	const serving = 128 << 20
	node := runner.PeakBytes(t, threads, step.ManyNodes, agent.DataBytes(t)+t.EpochCopyBytes(false)+t.EpochPredictorBytes(threads))
	return node + node/8 + serving
}

// storageOf returns an upper bound of the bytes in a pod's volume: the data as floats, the initial state while it is
// copied and stored, and the checkpoints. If the job keeps all checkpoints, it plans for twenty.
func storageOf(t *step.Task) int64 {
	const journals = 512 << 20
	samples, info := t.AllData.Len(), t.Train.Info()
	if t.Test != nil {
		samples += t.Test.Len()
	}
	checkpoints := int64(cmp.Or(t.Job.Checkpoint.Keep, 20) + 3)
	return 4*int64(samples)*int64(info.InputLen()+info.Target) + 2*t.HeldBytes() + checkpoints*t.StateBytes() + journals
}
