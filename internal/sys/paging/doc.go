// Package paging maps files into memory, and tells the system how memory and files will be used. Only Linux takes that advice. It
// affects nothing but speed and memory use, so its errors are ignored.
package paging
