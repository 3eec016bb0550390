// Command check renders the kustomizations of deploy/k8s as kubectl does, and decodes every object strictly into the type that the
// Kubernetes API has for it. It is a module of its own, so that dlnode itself does not depend on Kubernetes.
//
//	go run . ../statefulset        # print what kubectl kustomize prints
//	go run . -update               # renew ../dlnode.yaml
//	go test .
package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// rendered is the StatefulSet for kubectl apply -f.
const rendered = "../dlnode.yaml"

const header = `# A training run on Kubernetes: equal pods that find each other through a headless service.
#
#	kubectl create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)"
#	kubectl apply -f deploy/k8s/dlnode.yaml
#	kubectl scale statefulset dlnode --replicas=8
#	kubectl exec dlnode-0 -- /dlnode status --addr dlnode-0.dlnode:7947
#	kubectl delete -f deploy/k8s/dlnode.yaml      # checkpoints stay in the volume claims
#
# This file is made by 'make generate-k8s' from the directory statefulset, where the comments are. To train a job of your own, change
# the kustomization there: docs/guides/kubernetes.md.
`

func main() {
	update := flag.Bool("update", false, "renew "+rendered)
	flag.Parse()
	if err := run(*update, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(update bool, dir string) error {
	if update {
		dir = "../statefulset"
	}
	out, err := render(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		return err
	}
	if update {
		return os.WriteFile(rendered, append([]byte(header), out...), 0o644)
	}
	_, err = os.Stdout.Write(out)
	return err
}

// render returns the objects of a kustomization as YAML.
func render(fs filesys.FileSystem, dir string) ([]byte, error) {
	all, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(fs, dir)
	if err != nil {
		return nil, err
	}
	out, err := all.AsYaml()
	return bytes.TrimLeft(out, "\n"), err
}
