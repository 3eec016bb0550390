package weights

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// No file makes this package use much memory or time, whatever it claims. Each is rejected with the cause.
func TestForgedSizesAreRejectedCheaply(t *testing.T) { // not parallel: it measures what is allocated
	for _, c := range []struct {
		name, want string
		file       []byte
	}{
		{"a header of 10 GB", "invalid header length 10000000000", append(binary.LittleEndian.AppendUint64(nil, 10e9), "{}"...)},
		{"a header of 2^63 bytes", "unknown file format", append(binary.LittleEndian.AppendUint64(nil, 1<<63), "{}"...)},
		{"a tensor of 8 GB", "7999999996 of 8000000000 data bytes are missing", safetensorsOf(`{"a":{"dtype":"F32","shape":[2000,1000000],"data_offsets":[0,8000000000]}}`)},
		{"a tensor of 80 GB", "79999999996 of 80000000000 data bytes are missing", safetensorsOf(`{"a":{"dtype":"F32","shape":[20000,1000000],"data_offsets":[0,80000000000]}}`)},
		{"an axis of 2^62", "is too large", safetensorsOf(`{"a":{"dtype":"F32","shape":[4611686018427387904],"data_offsets":[0,0]}}`)},
		{"overlapping tensors", `"b" starts at byte 0, but the previous one ends at 4`, safetensorsOf(`{"a":{"dtype":"F32","shape":[1],"data_offsets":[0,4]},"b":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}`)},
		{"negative offsets", "data_offsets is [-4, 0]", safetensorsOf(`{"a":{"dtype":"F32","shape":[1],"data_offsets":[-4,0]}}`)},
		{"an array of 8 GB", "bytes including the header, got", npyOf("'descr': '<f4', 'fortran_order': False, 'shape': (40000, 50000)")},
		{"an array of objects", `type "|O"`, npyOf("'descr': '|O', 'fortran_order': False, 'shape': (1,)")},
		{"a zip bomb of arrays", "rejected as a zip bomb", bombOf(t, "a.npy")},
		{"a zip bomb of a pickle", "rejected as a zip bomb", bombOf(t, "archive/data.pkl")},
		{"a function", "calls the Python function posix.system, which is never executed", torchOf(t, "\x80\x02cposix\nsystem\nX\x04\x00\x00\x00true\x85R.")},
		{"a function of protocol 4", "calls the Python function builtins.eval", torchOf(t, "\x80\x04\x8c\x08builtins\x8c\x04eval\x93\x8c\x011\x85R.")},
		{"a list in itself", "the file has no tensors", torchOf(t, "\x80\x02]q\x00h\x00a.")},
		{"lists that multiply", "cyclic or too large", torchOf(t, "\x80\x02]"+strings.Repeat("q\x00](h\x00"+strings.Repeat("h\x00", 999)+"e", 4)+".")},
		{"a name that is 2^60 tuples", "the name of a global is not a string", torchOf(t, "\x80\x04)"+strings.Repeat("q\x00h\x00\x86", 60)+"\x8c\x01a\x93.")},
		{"a storage whose key is 2^60 tuples", `corrupt pickle: invalid storage "" with 4 elements`,
			torchOf(t, "\x80\x02)"+strings.Repeat("q\x00h\x00\x86", 60)+"q\x010(U\x07storagectorch\nFloatStorage\nh\x01U\x03cpuK\x04tQ.")},
		{"many values", "more than 524288 values", torchOf(t, "\x80\x02"+strings.Repeat("}", maxPickle-10)+".")},
		{"a text of 4 GB", "unexpected end of pickle", torchOf(t, "\x80\x02X\xff\xff\xff\xff.")},
		{"a tensor larger than its storage", "exceeds its storage of 4 elements", torchOf(t, rebuilt("(K\x09K\x09t", "(K\x09K\x01t"))},
		{"a tensor that repeats one number", "overlapping elements", torchOf(t, rebuilt("(M0uM0ut", "(K\x00K\x00t"))},
		{"an initializer of 10 GB", "corrupt or truncated", []byte("\x08\x08\x3a\x80\xc8\xaf\xa0\x25")},
	} {
		t.Run(c.name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := parse(bytes.NewReader(c.file), int64(len(c.file)))
			runtime.ReadMemStats(&after)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if used := after.TotalAlloc - before.TotalAlloc; used > 100<<20+4*uint64(len(c.file)) {
				t.Errorf("it has allocated %d bytes", used)
			}
		})
	}
}

func safetensorsOf(header string) []byte {
	return append(append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header...), 0, 0, 0, 0)
}

func npyOf(dict string) []byte {
	return append(binary.LittleEndian.AppendUint16([]byte("\x93NUMPY\x01\x00"), uint16(len(dict)+2)), "{"+dict+"}"...)
}

// bombOf returns a zip with a file that claims to have 10 GB.
func bombOf(t *testing.T, name string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	w, err := z.CreateRaw(&zip.FileHeader{Name: name, Method: zip.Deflate, CompressedSize64: 1000, UncompressedSize64: 10e9})
	if err == nil {
		_, err = w.Write(make([]byte, 1000))
	}
	if err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// torchOf returns a file of torch.save with a pickle, and a storage "0" of four numbers.
func torchOf(t testing.TB, code string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range map[string]string{"a/data.pkl": code, "a/data/0": strings.Repeat("\x00", 16)} {
		w, err := z.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// rebuilt returns the pickle of a tensor in storage "0". Shape and strides are instructions.
func rebuilt(shape, strides string) string {
	return fmt.Sprintf("\x80\x02ctorch._utils\n_rebuild_tensor_v2\n((U\x07storagectorch\nFloatStorage\nU\x010U\x03cpuK\x04tQK\x00%s%stR.", shape, strides)
}

// Other frameworks may write more than a checkpoint's header may have.
func TestSafetensorsMayHaveExtraFields(t *testing.T) {
	file := safetensorsOf(`{"__metadata__":{"epoch":3},"a":{"dtype":"F16","shape":[2],"data_offsets":[0,4],"note":""}}`)
	f, err := parse(bytes.NewReader(file), int64(len(file)))
	if err != nil || len(f.Tensors()) != 1 || f.Tensors()[0].Type != "float16" {
		t.Errorf("got %v, %v", f, err)
	}
}
