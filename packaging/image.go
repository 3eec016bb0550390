package main

import (
	"bytes"
	"encoding/pem"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// writeImage writes an image for several platforms into one tar file: an OCI image layout, which Docker, Podman, containerd and
// skopeo read. deploy/Dockerfile makes the same image for one platform.
func writeImage(path string, s *source, programs []program) error {
	base, err := layer(s, []file{
		{name: "data/", mode: 0o1777},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: certificates()},
		{name: "tmp/", mode: 0o1777},
	})
	if err != nil {
		return err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, p := range programs {
		img, err := image(s, p, base)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: p.os, Architecture: p.arch}},
		})
	}
	// A layout lists images by name. This one has a single entry: the index of the platforms.
	named := mutate.AppendManifests(mutate.IndexMediaType(empty.Index, types.OCIImageIndex), mutate.IndexAddendum{
		Add: index, Descriptor: v1.Descriptor{Annotations: map[string]string{
			"io.containerd.image.name":          "docker.io/library/dlnode:latest",
			"org.opencontainers.image.ref.name": "latest",
		}},
	})
	tmp, err := os.MkdirTemp("", "dlnode-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if _, err := layout.Write(tmp, named); err != nil {
		return err
	}
	files, err := readFiles(tmp)
	if err != nil {
		return err
	}
	data, err := tarOf(withParents(files), s.time)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

func image(s *source, p program, base v1.Layer) (v1.Image, error) {
	top, err := layer(s, p.files)
	if err != nil {
		return nil, err
	}
	img := mutate.MediaType(mutate.ConfigMediaType(empty.Image, types.OCIConfigJSON), types.OCIManifestSchema1)
	if img, err = mutate.AppendLayers(img, base, top); err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created = p.os, p.arch, v1.Time{Time: s.time}
	config.Config = v1.Config{
		User:       "65532:65532", // a number, since Kubernetes can't check a name for being root
		Entrypoint: []string{"/dlnode"},
		WorkingDir: "/data",
		Env:        []string{"DLNODE_DATA=/data/sets", "HF_HOME=/data/huggingface"},
		Labels:     map[string]string{"org.opencontainers.image.version": s.version, "org.opencontainers.image.licenses": "Apache-2.0"},
	}
	return mutate.ConfigFile(img, config)
}

func layer(s *source, files []file) (v1.Layer, error) {
	data, err := tarOf(withParents(files), s.time)
	if err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// certificates returns Mozilla's list of authorities. Those that it trusts for some sites or times alone are not in it, since a
// file can't say so.
func certificates() []byte {
	var b bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // writes to memory don't fail
		}
	}
	return b.Bytes()
}
