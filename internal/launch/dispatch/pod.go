package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// start starts host.Serve in a pod, and returns once its greeting has arrived.
func (p *Pods) start(ctx context.Context, name string) (*process, error) {
	var pod *pod
	if err := p.get(ctx, &pod, "get", "pod", name, "--ignore-not-found"); err != nil {
		return nil, err
	}
	if pod == nil {
		return nil, p.whyMissing(ctx, name)
	}
	if err := pod.obstacle(); err != nil {
		return nil, p.explain(ctx, pod, err)
	}
	args := p.args("exec", "--stdin", name, "--container=dlnode", "--", "/dlnode", "host", "serve", podDir)
	serve, err := startProcess(ctx, false, "kubectl", args...)
	if err != nil {
		return nil, err
	}
	text, err := serve.expect(host.Greeting, greetingLimit)
	if err != nil && !strings.Contains(err.Error(), "Forbidden") {
		err = pendingError{error: err} // for example, while its container restarts
	}
	if err != nil {
		return nil, err
	}
	return serve, serve.greeted(text)
}

var errNoVolume = errors.New("the pod and its volume no longer exist")

// claimOf returns the name of a pod's volume claim.
func claimOf(pod string) string { return volumeName + "-" + pod }

// whyMissing returns why a pod does not exist, such as a quota.
func (p *Pods) whyMissing(ctx context.Context, name string) error {
	set, err := p.statefulSet(ctx)
	if err != nil {
		return err
	}
	if set == nil || !slices.Contains(set.pods(), name) {
		pods, err := p.withVolumes(ctx)
		if slices.Contains(pods, name) {
			return errors.New("only its volume is left; a greater --kubernetes brings the pod back")
		}
		return cmp.Or(err, p.checkServer(ctx), errNoVolume)
	}
	if reason := p.lastEvent(ctx, "StatefulSet", "name="+p.Name+",type=Warning"); reason != "" {
		return pendingError{error: errors.New(reason)}
	}
	return pendingError{errors.New("the pod does not exist"), true}
}

// explain adds to an obstacle what only events tell: why a volume cannot be provisioned or mounted.
func (p *Pods) explain(ctx context.Context, of *pod, obstacle error) error {
	pending, ok := errors.AsType[pendingError](obstacle)
	if !ok || of.Metadata.DeletionTimestamp != "" {
		return obstacle
	}
	var reason string
	if len(of.Status.ContainerStatuses) == 0 { // it is not scheduled; a claim without any class has only a normal event
		claim := "name=" + claimOf(of.Metadata.Name)
		reason = p.lastEvent(ctx, "PersistentVolumeClaim", claim+",type=Warning")
		reason = cmp.Or(reason, p.lastEvent(ctx, "PersistentVolumeClaim", claim+",reason=FailedBinding"))
	} else if pending.usual {
		reason = p.lastEvent(ctx, "Pod", "uid="+of.Metadata.UID+",type=Warning,reason!=FailedScheduling,reason!=Unhealthy")
	}
	if reason == "" {
		return obstacle
	}
	return pendingError{error: errors.New(reason)}
}

// lastEvent returns the text of the last event of an object, or "". selector begins with a field of the object.
func (p *Pods) lastEvent(ctx context.Context, kind, selector string) string {
	var events struct {
		Items []struct{ Reason, Message string }
	}
	err := p.get(ctx, &events, "get", "events", "--field-selector=involvedObject.kind="+kind+",involvedObject."+selector)
	if n := len(events.Items); err == nil && n > 0 { // the user may lack the right to list events
		return events.Items[n-1].Reason + ": " + events.Items[n-1].Message
	}
	return ""
}

// pod has the fields of a Pod that say why it doesn't run.
type pod struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Status   struct {
		Conditions                               []struct{ Type, Status, Reason, Message string }
		InitContainerStatuses, ContainerStatuses []containerStatus
	}
}

type containerStatus struct {
	Name             string
	State, LastState containerState
}

type containerState struct {
	Running, Waiting, Terminated *struct {
		Reason, Message string
		ExitCode        int
	}
}

// permanentReasons lists the reasons for which a container keeps waiting until the user intervenes.
var permanentReasons = []string{
	"InvalidImageName", "ErrImageNeverPull", "ImagePullBackOff", "CreateContainerConfigError", "CrashLoopBackOff",
}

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
	own := containerStatus{}
	if i := slices.IndexFunc(p.Status.ContainerStatuses, func(c containerStatus) bool { return c.Name == "dlnode" }); i >= 0 {
		own = p.Status.ContainerStatuses[i]
	}
	if own.State.Running != nil {
		return nil
	}
	for _, c := range p.Status.InitContainerStatuses {
		if err := c.failure(); err != nil {
			return fmt.Errorf("its init container %s: %w", c.Name, err)
		}
		if c.State.Running != nil && own.failure() == nil {
			return pendingError{errors.New("its init container " + c.Name + " is running"), true}
		}
	}
	return cmp.Or[error](own.failure(), pendingError{errors.New("its container is being created"), true})
}

// failure returns why a container has failed or cannot start, or nil.
func (c containerStatus) failure() error {
	waiting, last := c.State.Waiting, cmp.Or(c.State.Terminated, c.LastState.Terminated)
	var ended string
	if last != nil && last.ExitCode != 0 {
		ended = fmt.Sprintf("%s with exit code %d: %s", last.Reason, last.ExitCode, ui.Clean(strings.TrimSpace(last.Message)))
		ended = strings.TrimSuffix(ended, ": ")
	}
	switch {
	case c.State.Terminated != nil && ended != "": // Kubernetes restarts it
		return pendingError{error: errors.New(ended)}
	case waiting == nil:
	case waiting.Reason == "CrashLoopBackOff" && ended != "":
		return errors.New(waiting.Reason + ": " + ended)
	case slices.Contains(permanentReasons, waiting.Reason):
		return errors.New(waiting.Reason + ": " + waiting.Message)
	case waiting.Message != "":
		return pendingError{error: errors.New(waiting.Reason + ": " + waiting.Message)}
	}
	return nil
}
