package main

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

// scripts run when the package is installed and removed.
//
//go:embed debian
var scripts embed.FS

// writeDeb writes the Debian package of a program: dlnode_VERSION_ARCH.deb.
func writeDeb(dir string, s *source, p program, g generated) error {
	tmp, err := os.MkdirTemp("", "dlnode-deb-") // nfpm reads files
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	contents, err := debContents(tmp, s, p, g)
	if err != nil {
		return err
	}
	script := func(name string) string {
		path := filepath.Join(tmp, name)
		text, e := scripts.ReadFile("debian/" + name)
		if e == nil {
			e = os.WriteFile(path, text, 0o755)
		}
		if e != nil {
			err = e
		}
		return path
	}
	info := nfpm.WithDefaults(&nfpm.Info{
		Name:          "dlnode",
		Arch:          p.arch,
		Platform:      "linux",
		Version:       s.version,
		VersionSchema: "none",
		Section:       "science",
		Priority:      "optional",
		Maintainer:    "The dlnode authors <dlnode@localhost>",
		Description: "fault-tolerant distributed deep learning on CPUs\n" +
			"dlnode is an elastic, data-parallel trainer for neural networks that runs\n" +
			"on any number of machines without GPUs. Nodes may fail, leave and join at\n" +
			"any time. Training is reproducible: the final model is bit-identical to\n" +
			"the one that a single machine computes.",
		License: "Apache-2.0",
		MTime:   s.time,
		Overridables: nfpm.Overridables{
			Suggests: []string{"ca-certificates"}, // to download datasets; machines without Internet must be able to install
			Contents: contents,
			Scripts:  nfpm.Scripts{PostInstall: script("postinst"), PreRemove: script("prerm"), PostRemove: script("postrm")},
			Deb:      nfpm.Deb{Compression: "gzip"},
		},
	})
	if err != nil {
		return err
	}
	if err := nfpm.PrepareForPackager(info, "deb"); err != nil {
		return err
	}
	var b bytes.Buffer
	if err := deb.Default.Package(info, &b); err != nil {
		return fmt.Errorf("package for %s: %w", p.platform(), err)
	}
	return os.WriteFile(filepath.Join(dir, fmt.Sprintf("dlnode_%s_%s.deb", s.version, p.arch)), b.Bytes(), 0o644)
}

// debContents writes the package's files below tmp and returns where they belong.
func debContents(tmp string, s *source, p program, g generated) (all files.Contents, err error) {
	add := func(path string, f file) {
		from := filepath.Join(tmp, "root", path)
		e := os.MkdirAll(filepath.Dir(from), 0o755)
		if e == nil {
			e = os.WriteFile(from, f.data, 0o644)
		}
		if e != nil && err == nil {
			err = e
		}
		all = append(all, &files.Content{Source: from, Destination: path, FileInfo: &files.ContentFileInfo{Mode: f.mode, MTime: s.time}})
	}
	for _, f := range p.files {
		if f.mode&0o111 != 0 {
			add("/usr/bin/"+f.name, f)
		} else {
			add("/usr/share/doc/dlnode/"+f.name, f)
		}
	}
	for _, f := range g.manual {
		f.data = zipped(f.data)
		add("/usr/share/man/man1/"+f.name+".gz", f)
	}
	for _, f := range g.completions {
		switch name, ext, _ := strings.Cut(f.name, "."); ext {
		case "bash":
			add("/usr/share/bash-completion/completions/"+name, f)
		case "fish":
			add("/usr/share/fish/vendor_completions.d/"+f.name, f)
		default:
			add("/usr/share/zsh/vendor-completions/"+f.name, f)
		}
	}
	for _, f := range g.units {
		if name, ok := strings.CutSuffix(f.name, ".sysusers"); ok {
			add("/usr/lib/sysusers.d/"+name+".conf", f)
		} else {
			add("/lib/systemd/system/"+f.name, f)
		}
	}
	add("/usr/share/doc/dlnode/copyright", file{mode: 0o644, data: []byte(copyright)})
	log := fmt.Sprintf("dlnode (%s) unstable; urgency=medium\n\n  * Built from the commit of this version.\n\n -- The dlnode authors <dlnode@localhost>  %s\n",
		s.version, s.time.Format("Mon, 02 Jan 2006 15:04:05 -0700"))
	add("/usr/share/doc/dlnode/changelog.gz", file{mode: 0o644, data: zipped([]byte(log))})
	all = append(all, &files.Content{Destination: "/etc/dlnode", Type: files.TypeDir, FileInfo: &files.ContentFileInfo{Mode: 0o755, MTime: s.time}})
	return all, err
}

const copyright = `Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: dlnode
Comment: The licences of the libraries in the program are in /usr/share/doc/dlnode/LICENSES-OF-LIBRARIES.

Files: *
Copyright: 2026 The dlnode authors
License: Apache-2.0
 On Debian systems, the full text of the Apache License, version 2.0, is in /usr/share/common-licenses/Apache-2.0.
`

// zipped compresses without a time or a name.
func zipped(data []byte) []byte {
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid, and writes to memory don't fail
	z.Write(data)
	z.Close()
	return b.Bytes()
}
