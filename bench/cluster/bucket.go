package cluster

import (
	"io/fs"
	"net"
	"net/http"
	"os"
	"path"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
)

// The place of the table in the bucket.
const (
	bucketName  = "bench"
	tablePrefix = "table"
	tableURL    = "s3://" + bucketName + "/" + tablePrefix
)

// A bucket is a mock of S3 with the files of a table.
type bucket struct{ service fakes3.Server }

func readBucket(folder string) (*bucket, error) {
	b, root := &bucket{fakes3.Server{Bucket: bucketName}}, os.DirFS(folder)
	return b, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(root, name)
		b.service.Add(path.Join(tablePrefix, name), content)
		return err
	})
}

// serve offers the bucket to one machine, on its loopback address. inPlace calls a function in that machine's
// network. The result is the environment by which a process uses that server and no other.
func (b *bucket) serve(open *harness.Closers, inPlace func(func() error) error) (env []string, err error) {
	var l net.Listener
	err = inPlace(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	})
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: &b.service, ReadHeaderTimeout: time.Hour}
	go server.Serve(l) // if it fails, so do the requests of the node
	*open = append(*open, server)

	url := "http://" + l.Addr().String()
	return []string{
		"AWS_ENDPOINT_URL=" + url, "AWS_ENDPOINT_URL_S3=" + url, "AWS_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=" + fakes3.Key, "AWS_SECRET_ACCESS_KEY=unchecked", "AWS_EC2_METADATA_DISABLED=true",
	}, nil
}
