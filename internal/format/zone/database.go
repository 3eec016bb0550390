package zone

import (
	"archive/tar"
	"compress/gzip"
	_ "embed"
	"io"
	"strings"
	"sync"
)

// archive holds release 2026f of the IANA time zone database, which is in the public domain. It has a TZif file for
// each zone, and was made in the directory of Python's package tzdata 2026.6:
//
//	LC_ALL=C sort zones |
//		tar -c -C zoneinfo --format=ustar --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=644 -T - | gzip -9n
//
// It is part of the numerics. A later release needs a second archive, and a rule that keeps this one for older runs.
// Go's time/tzdata cannot serve, since it changes with Go and yields to the database of the host.
//
//go:embed tzdata2026f.tar.gz
var archive string

// database returns the files of the archive by name.
var database = sync.OnceValues(func() (map[string][]byte, error) {
	in, err := gzip.NewReader(strings.NewReader(archive))
	if err != nil {
		return nil, err
	}
	files, members := map[string][]byte{}, tar.NewReader(in)
	for {
		header, err := members.Next()
		if err == io.EOF {
			return files, nil
		}
		if err == nil {
			files[header.Name], err = io.ReadAll(members)
		}
		if err != nil {
			return nil, err
		}
	}
})
