package examples

import (
	"testing"

	"github.com/dlnode/dlnode/job"
)

// kustomize reads no file outside a kustomization's directory, so each has its own copy.
func TestBothKubernetesWorkloadsTrainTheSameJob(t *testing.T) {
	const first, second = "../deploy/k8s/statefulset/job.yaml", "../deploy/k8s/job/job.yaml"
	if _, err := job.Parse(first, []byte(read(t, first))); err != nil {
		t.Error(err)
	}
	if read(t, second) != read(t, first) {
		t.Errorf("%s differs from %s", second, first)
	}
}

func TestTheJobOfTheCronJobIsValid(t *testing.T) {
	const path = "../deploy/k8s/cronjob/job.yaml"
	if _, err := job.Parse(path, []byte(read(t, path))); err != nil {
		t.Error(err)
	}
}
