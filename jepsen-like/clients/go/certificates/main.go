// Command certificates compares how servers and tools judge a matrix of certificates.
//
//	certificates create MATRIX           renews the certificates in the JSON file, and keeps its keys
//	certificates try MATRIX PROGRAMS     prints the verdicts of etcd and etcdctl in the folder PROGRAMS
//	certificates vary MATRIX SEED COUNT  prints random chains and revocation lists with the verdicts of crypto/x509
//
// `try` creates files in the current folder, and listens only on Unix sockets there. `vary` uses only the keys of MATRIX.

//go:debug rsa1024min=0
package main

import (
	"crypto"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"log"
	"maps"
	"os"
	"slices"
	"strconv"
)

type matrix struct {
	// Private keys in the format PKCS #8.
	Keys    map[string][]byte `json:"keys"`
	Cases   []*testCase       `json:"cases"`
	signers map[string]crypto.Signer
	proofs  map[string][]byte
}

type testCase struct {
	Name string `json:"name"`
	// The name that a client expects in the server's certificate.
	Host    string   `json:"host"`
	Key     string   `json:"key"`
	Chain   [][]byte `json:"chain"`
	Trusted [][]byte `json:"trusted"`
}

func sorted[T any](all map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if !yield(name, all[name]) {
				return
			}
		}
	}
}

func check(err error) { must(0, err) }

func load(path string) *matrix {
	m := &matrix{Keys: map[string][]byte{}, signers: map[string]crypto.Signer{}, proofs: map[string][]byte{}}
	if content, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		check(json.Unmarshal(must(content, err), m))
	}
	return m
}

func main() {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "create":
		m := load(os.Args[2])
		m.Cases = nil
		m.keysAndDigests()
		m.fields()
		m.extensions()
		m.hostNames()
		m.nameConstraints()
		m.policies()
		m.chains()
		check(os.WriteFile(os.Args[2], append(must(json.MarshalIndent(m, "", " ")), '\n'), 0o644))
	case len(os.Args) == 4 && os.Args[1] == "try":
		load(os.Args[2]).try(os.Args[3])
	case len(os.Args) == 5 && os.Args[1] == "vary":
		load(os.Args[2]).vary(must(strconv.ParseUint(os.Args[3], 10, 64)), must(strconv.ParseUint(os.Args[4], 10, 64)))
	default:
		log.Fatal("usage: certificates create MATRIX | certificates try MATRIX PROGRAMS | certificates vary MATRIX SEED COUNT")
	}
}
