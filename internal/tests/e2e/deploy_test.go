//go:build unix

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// The Kubernetes manifests use only flags that exist.
func TestFlagsOfTheManifestsExist(t *testing.T) {
	inParallel(t)
	help := dlnode(t, "run", "--help")
	flags := regexp.MustCompile(`(?m)^ +- (--[a-z-]+)=`).FindAllStringSubmatch(readFile(t, "../../../deploy/k8s/dlnode.yaml"), -1)
	if len(flags) == 0 {
		t.Fatal("the manifests use no flags")
	}
	for _, m := range flags {
		if !strings.Contains(help, m[1]+" ") {
			t.Errorf("the manifests use %s, which dlnode run doesn't have", m[1])
		}
	}
}
