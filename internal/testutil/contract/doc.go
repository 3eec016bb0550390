// Package contract tests the rules that every kind of data obeys, from dlnode init to inference. Each kind has its fixtures in testdata.
package contract
