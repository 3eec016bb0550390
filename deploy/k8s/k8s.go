// Package k8s holds the kustomizations from which "dlnode train --kubernetes" makes its objects.
package k8s

import "embed"

// Kustomizations has the directory command, and the directories that it refers to.
//
//go:embed base command statefulset
var Kustomizations embed.FS
