package dispatch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Kubernetes describes the pods of a run.
type Kubernetes struct {
	Pods  int    `json:"Pods"`
	Image string `json:"Image"`
	CPUs  int    `json:"CPUs"`  // of each pod
	Patch string `json:"Patch"` // a file with a patch for the StatefulSet, or ""

	GPUs int `json:"GPUs,omitempty"` // of each pod

	StorageClass string `json:"StorageClass,omitempty"` // "" for the default of the cluster
	BucketSecret string `json:"BucketSecret,omitempty"` // a Secret whose keys become variables of the pods, or ""
	PatchSum     string `json:"PatchSum,omitempty"`     // identifies the content of Patch; set by the client
}

// threads returns the default number of compute threads of each node.
func (k Kubernetes) threads() int {
	if k.GPUs > 0 {
		return devices.Threads(k.CPUs, k.GPUs)
	}
	return k.CPUs
}

// Pods locates the pods of a run.
type Pods struct {
	Context   string      `json:"Context"`   // kubectl's context that last led to the run; "" without a configuration
	Namespace string      `json:"Namespace"` // likewise
	Name      string      `json:"Name"`      // of the StatefulSet and the other objects
	Created   *Kubernetes `json:"Created"`   // the options with which dlnode created the objects; nil if the user applied the manifests

	Server   string `json:"Server,omitempty"`   // the address of the cluster in that context
	UID      string `json:"UID,omitempty"`      // of the StatefulSet
	Applying bool   `json:"Applying,omitempty"` // the objects may be incomplete
}

// podDir is the host.Dir of a pod, as in deploy/k8s/command.
const podDir = "/data/run"

// currentPods returns kubectl's current context and namespace.
func currentPods(ctx context.Context) (*Pods, error) {
	all, err := readContexts(ctx)
	return &all[0], err
}

// readContexts returns kubectl's contexts. The first is the current context, which is zero without a configuration.
func readContexts(ctx context.Context) ([]Pods, error) {
	var config struct {
		Current  string `json:"current-context"`
		Contexts []struct {
			Name    string
			Context struct{ Cluster, Namespace string }
		}
		Clusters []struct {
			Name    string
			Cluster struct{ Server string }
		}
	}
	err := new(Pods).get(ctx, &config, "config", "view")
	servers, all := map[string]string{}, []Pods{{}}
	for _, c := range config.Clusters {
		servers[c.Name] = c.Cluster.Server
	}
	for _, c := range config.Contexts {
		p := Pods{Context: c.Name, Namespace: cmp.Or(c.Context.Namespace, "default"), Server: servers[c.Context.Cluster]}
		if c.Name == config.Current {
			all[0] = p
		} else {
			all = append(all, p)
		}
	}
	return all, err
}

// checkServer fails if kubectl's configuration has changed, so that the context leads to another cluster.
func (p *Pods) checkServer(ctx context.Context) error {
	all, err := readContexts(ctx)
	if slices.ContainsFunc(all, func(at Pods) bool { return at.Context == p.Context && at.Server != p.Server }) && p.Server != "" {
		return fmt.Errorf("the context %q no longer leads to %s", p.Context, p.Server)
	}
	return err
}

// args adds the run's context and namespace to the arguments of a kubectl command.
func (p *Pods) args(args ...string) []string {
	if p.Context == "" {
		return args
	}
	return append([]string{"--context=" + p.Context, "--namespace=" + p.Namespace}, args...)
}

// kubectlLimit is how long a command may take. Deleting pods takes up to their grace period.
const kubectlLimit = 3 * time.Minute

// kubectl runs a command, and returns its output, also after an error.
func (p *Pods) kubectl(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, kubectlLimit, fmt.Errorf("no answer within %s", kubectlLimit))
	defer cancel()
	var stderr tail
	cmd := exec.CommandContext(ctx, "kubectl", p.args(args...)...)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(input), &stderr, time.Second
	proc.Detach(cmd)
	out, err := cmd.Output()
	if err != nil && stderr.String() != "" {
		err = errors.New(stderr.String())
	}
	if err != nil {
		return out, fmt.Errorf("kubectl %s: %w", args[0], cmp.Or(context.Cause(ctx), err))
	}
	return out, nil
}

// get runs kubectl, and decodes its output into result. Empty output leaves result unchanged.
func (p *Pods) get(ctx context.Context, result any, args ...string) error {
	out, err := p.kubectl(ctx, nil, append(args, "--output=json")...)
	if err != nil || len(bytes.TrimSpace(out)) == 0 {
		return err
	}
	return json.Unmarshal(out, result)
}
