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
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/internal/sys/shell"
)

// Kubernetes describes the pods of a run.
type Kubernetes struct {
	Pods  int    `json:"Pods"`
	Image string `json:"Image"`
	CPUs  int    `json:"CPUs"`  // of each pod
	Patch string `json:"Patch"` // a file with a patch for the StatefulSet, or ""
}

// Pods locates the pods of a run. It implements platform with kubectl.
type Pods struct {
	Context   string      `json:"Context"`   // kubectl's context when the run started; "" without a configuration
	Namespace string      `json:"Namespace"` // likewise
	Name      string      `json:"Name"`      // of the StatefulSet and the other objects
	Created   *Kubernetes `json:"Created"`   // the options with which dlnode created the objects; nil if the user applied the manifests
}

// podDir is the host.Dir of a pod, as in deploy/k8s/command.
const podDir = "/data/run"

// currentPods returns the Pods of a new run, in kubectl's current context and namespace.
func currentPods(ctx context.Context, name string) (*Pods, error) {
	var config struct {
		Current  string `json:"current-context"`
		Contexts []struct {
			Name    string
			Context struct{ Namespace string }
		}
	}
	if err := new(Pods).get(ctx, &config, "config", "view"); err != nil {
		return nil, err
	}
	p := &Pods{Context: config.Current, Name: name}
	for _, c := range config.Contexts {
		if c.Name == config.Current {
			p.Namespace = cmp.Or(c.Context.Namespace, "default")
		}
	}
	return p, nil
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

// kubectl runs a command, and returns its output.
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
		return nil, fmt.Errorf("kubectl %s: %w", args[0], cmp.Or(context.Cause(ctx), err))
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

// replicas returns the number of pods that the StatefulSet asks for, or -1 if it doesn't exist.
func (p *Pods) replicas(ctx context.Context) (int, error) {
	var set struct{ Spec struct{ Replicas int } }
	set.Spec.Replicas = -1
	err := p.get(ctx, &set, "get", "statefulset", p.Name, "--ignore-not-found")
	return set.Spec.Replicas, err
}

// provide creates the Kubernetes objects if they don't exist, and calls creating first. Otherwise it adds pods if there
// are too few.
func (p *Pods) provide(ctx context.Context, k Kubernetes, t *step.Task, creating func() error) error {
	has, err := p.replicas(ctx)
	if err != nil || has >= k.Pods {
		return err
	}
	if has >= 0 {
		_, err := p.kubectl(ctx, nil, "scale", "statefulset", p.Name, "--replicas="+strconv.Itoa(k.Pods))
		return err
	}
	objects, err := manifests(ctx, p.Name, k, t)
	if err != nil {
		return err
	}
	p.Created = &k
	if err := creating(); err != nil {
		return err
	}
	_, err = p.kubectl(ctx, objects, "apply", "--filename=-")
	return err
}

func (p *Pods) machines(ctx context.Context) (names []string, err error) {
	n, err := p.replicas(ctx)
	for i := range max(n, 0) {
		names = append(names, fmt.Sprintf("%s-%d", p.Name, i))
	}
	return names, err
}

func (p *Pods) start(ctx context.Context, m Machine) (*process, error) {
	var pod *pod
	if err := p.get(ctx, &pod, "get", "pod", m.Name, "--ignore-not-found"); err != nil {
		return nil, err
	}
	if pod == nil {
		return nil, p.whyMissing(ctx)
	}
	if err := pod.obstacle(); err != nil {
		return nil, err
	}
	exec, err := startProcess(ctx, false, "kubectl", p.args("exec", "--stdin", m.Name, "--container=dlnode", "--", "/dlnode", "host", "serve", podDir)...)
	if err != nil {
		return nil, err
	}
	text, err := exec.expect(host.Greeting, greetingLimit)
	if err != nil && !strings.Contains(err.Error(), "Forbidden") {
		err = pendingError{error: err} // for example, while its container restarts
	}
	if err != nil {
		return nil, err
	}
	return exec, exec.greeted(text)
}

// whyMissing returns why the StatefulSet has not created a pod, such as a quota.
func (p *Pods) whyMissing(ctx context.Context) error {
	var events struct {
		Items []struct{ Reason, Message string }
	}
	err := p.get(ctx, &events, "get", "events", "--field-selector=type=Warning,involvedObject.kind=StatefulSet,involvedObject.name="+p.Name)
	if n := len(events.Items); err == nil && n > 0 { // the user may lack the right to list events
		return pendingError{error: errors.New(events.Items[n-1].Reason + ": " + events.Items[n-1].Message)}
	}
	return pendingError{errors.New("the pod does not exist"), true}
}

// pod has the fields of a Pod that say why it doesn't run.
type pod struct {
	Metadata struct{ DeletionTimestamp string }
	Status   struct {
		Conditions        []struct{ Type, Status, Reason, Message string }
		ContainerStatuses []struct {
			Name             string
			State, LastState containerState
		}
	}
}

type containerState struct {
	Running, Waiting, Terminated *struct {
		Reason, Message string
		ExitCode        int
	}
}

// permanentReasons lists the reasons for which a container keeps waiting until the user intervenes.
var permanentReasons = []string{"InvalidImageName", "ErrImageNeverPull", "ImagePullBackOff", "CreateContainerConfigError", "CrashLoopBackOff"}

// obstacle returns Kubernetes' reason why the container of dlnode doesn't run, or nil if it does.
func (p *pod) obstacle() error {
	if p.Metadata.DeletionTimestamp != "" {
		return pendingError{errors.New("the pod is being deleted"), true}
	}
	for _, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Status == "False" {
			return pendingError{error: errors.New(c.Reason + ": " + c.Message)}
		}
	}
	for _, c := range p.Status.ContainerStatuses {
		switch waiting, last := c.State.Waiting, c.LastState.Terminated; {
		case c.Name != "dlnode":
		case c.State.Running != nil:
			return nil
		case waiting != nil && waiting.Reason == "CrashLoopBackOff" && last != nil:
			return fmt.Errorf("%s: %s with exit code %d: %s", waiting.Reason, last.Reason, last.ExitCode, ui.Clean(strings.TrimSpace(last.Message)))
		case waiting != nil && slices.Contains(permanentReasons, waiting.Reason):
			return errors.New(waiting.Reason + ": " + waiting.Message)
		case waiting != nil && waiting.Message != "":
			return pendingError{error: errors.New(waiting.Reason + ": " + waiting.Message)}
		}
	}
	return pendingError{errors.New("its container is being created"), true}
}

// deletion returns the arguments that delete all objects of the run, with the volume claims.
func (p *Pods) deletion() []string {
	return []string{
		"delete", "statefulset,service,networkpolicy,poddisruptionbudget,persistentvolumeclaim", "--selector=app.kubernetes.io/name=" + p.Name,
		"--cascade=foreground",
	}
}

func (p *Pods) release(ctx context.Context) (bool, error) {
	if p.Created == nil {
		return false, nil
	}
	_, err := p.kubectl(ctx, nil, p.deletion()...)
	return err == nil, err
}

func (p *Pods) removal([]*Machine) []string {
	return []string{shell.Local().Join(append([]string{"kubectl"}, p.args(p.deletion()...)...))}
}
