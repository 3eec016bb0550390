// Package fakes3 is a small in-memory S3 service for tests. It supports the requests that package bucket makes and checks the
// access key, but no signature. Package s3test tests against a real server.
package fakes3

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Key is the access key that the service knows. The secret may be anything.
const Key = "test"

// Server is an http.Handler that has one bucket.
type Server struct {
	Bucket string
	// Before is called before each request, if it is set. It may answer the request itself: then it returns true.
	Before func(w http.ResponseWriter, r *http.Request) bool

	mu      sync.Mutex
	objects map[string]*object
	parts   map[string]map[int][]byte // of uploads, by key and id
}

// An object does not change once it is in the bucket.
type object struct {
	content  []byte
	etag     string
	modified time.Time
	meta     http.Header
}

func newObject(content []byte) *object {
	return &object{content: content, etag: etag(content), modified: time.Now(), meta: http.Header{}}
}

// ServeHTTP answers a request in path style: /BUCKET/KEY.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.Before != nil && s.Before(w, r) {
		return
	}
	bucket, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	body, err := content(r)
	switch {
	case err != nil:
		fail(w, http.StatusBadRequest, "IncompleteBody")
		return
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+Key+"/"):
		fail(w, http.StatusForbidden, "InvalidAccessKeyId")
		return
	case bucket != s.Bucket:
		fail(w, http.StatusNotFound, "NoSuchBucket")
		return
	case key != "" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		s.get(w, r, key)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begin()
	q := r.URL.Query()
	switch {
	case key == "" && q.Has("location"):
		answer(w, "LocationConstraint", "")
	case key == "" && q.Has("uploads"):
		answer(w, "ListMultipartUploadsResult", "")
	case key == "":
		s.list(w, q.Get("prefix"), q.Get("continuation-token"))
	case q.Has("uploads"):
		id := strconv.Itoa(len(s.parts) + 1)
		s.parts[key+id] = map[int][]byte{}
		answer(w, "InitiateMultipartUploadResult", struct {
			ID string `xml:"UploadId"`
		}{id})
	case q.Has("uploadId"):
		s.part(w, r, key, body)
	case r.Method == http.MethodPut:
		s.put(w, r, key, body)
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	default:
		fail(w, http.StatusMethodNotAllowed, "MethodNotAllowed")
	}
}

func (s *Server) begin() {
	if s.objects == nil {
		s.objects, s.parts = map[string]*object{}, map[string]map[int][]byte{}
	}
}

// Add puts an object into the bucket.
func (s *Server) Add(key string, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begin()
	s.objects[key] = newObject(content)
}

// Names returns the keys of all objects, sorted.
func (s *Server) Names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

func (s *Server) put(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	if s.objects[key] != nil && r.Header.Get("If-None-Match") == "*" {
		fail(w, http.StatusPreconditionFailed, "PreconditionFailed")
		return
	}
	o := newObject(body)
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Amz-Meta-") {
			o.meta[name] = values
		}
	}
	s.objects[key] = o
	w.Header().Set("ETag", o.etag)
}

// get sends an object without the lock, so that a slow reader delays no other.
func (s *Server) get(w http.ResponseWriter, r *http.Request, key string) {
	s.mu.Lock()
	o := s.objects[key]
	s.mu.Unlock()
	if o == nil {
		fail(w, http.StatusNotFound, "NoSuchKey")
		return
	}
	maps.Copy(w.Header(), o.meta)
	w.Header().Set("ETag", o.etag)
	http.ServeContent(w, r, "", o.modified, bytes.NewReader(o.content))
}

// part handles the requests of a multipart upload.
func (s *Server) part(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	id := key + r.URL.Query().Get("uploadId")
	switch r.Method {
	case http.MethodPut:
		n, err := strconv.Atoi(r.URL.Query().Get("partNumber"))
		if err != nil || s.parts[id] == nil {
			fail(w, http.StatusNotFound, "NoSuchUpload")
			return
		}
		s.parts[id][n] = body
		w.Header().Set("ETag", etag(body))
	case http.MethodPost:
		var whole []byte
		for _, n := range slices.Sorted(maps.Keys(s.parts[id])) {
			whole = append(whole, s.parts[id][n]...)
		}
		delete(s.parts, id)
		s.objects[key] = newObject(whole)
		answer(w, "CompleteMultipartUploadResult", struct{ Bucket, Key, ETag string }{s.Bucket, key, etag(whole)})
	default:
		delete(s.parts, id)
		w.WriteHeader(http.StatusNoContent)
	}
}

// pageSize is the number of objects in one list response. It is small, so that tests need several.
const pageSize = 10

func (s *Server) list(w http.ResponseWriter, prefix, after string) {
	type entry struct {
		Key          string
		Size         int
		LastModified string
		ETag         string
	}
	page := struct {
		Contents              []entry
		IsTruncated           bool
		NextContinuationToken string
	}{}
	for _, key := range slices.Sorted(maps.Keys(s.objects)) {
		if !strings.HasPrefix(key, prefix) || key <= after {
			continue
		}
		if len(page.Contents) == pageSize {
			page.IsTruncated, page.NextContinuationToken = true, page.Contents[pageSize-1].Key
			break
		}
		o := s.objects[key]
		modified := o.modified.UTC().Format("2006-01-02T15:04:05.000Z")
		page.Contents = append(page.Contents, entry{key, len(o.content), modified, o.etag})
	}
	answer(w, "ListBucketResult", page)
}

func etag(content []byte) string {
	sum := md5.Sum(content)
	return `"` + hex.EncodeToString(sum[:]) + `"`
}

func answer(w http.ResponseWriter, element string, v any) {
	w.Header().Set("Content-Type", "application/xml")
	_ = xml.NewEncoder(w).EncodeElement(v, xml.StartElement{Name: xml.Name{Local: element}}) // the client sees a broken answer
}

func fail(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>by the test</Message></Error>", code)
}

// content reads the body of a request, which may be in signed chunks. These are HTTP's chunks with an extension.
func content(r *http.Request) ([]byte, error) {
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		return io.ReadAll(httputil.NewChunkedReader(r.Body))
	}
	return io.ReadAll(r.Body)
}
