package main

import (
	"bufio"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
)

const (
	listNumber, reason, distributionPoints, authorityKeyID, inhibitAnyPolicy = "20", "21", "31", "35", "54"
	authorityAccess                                                          = "1.3.6.1.5.5.7.1.1"
)

// generator draws one sample. Each sample concentrates on a few features, because a chain with many odd ones is always
// refused, which would hide a wrong reading of any single one.
type generator struct {
	*rand.Rand
	source *rand.ChaCha8
	keys   *matrix
	// One of this many values is unusual.
	oddness int
	// The extensions besides the basic constraints, and the kinds of names.
	extensions, kinds []string
	hasOtherKeys      bool
}

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }
func (g *generator) oneIn(count int) bool  { return g.IntN(count) == 0 }

// vary prints the samples of these seeds, one JSON object per line.
func (m *matrix) vary(first, count uint64) {
	out := bufio.NewWriter(os.Stdout)
	for seed := first; seed < first+count; seed++ {
		var state [32]byte
		binary.LittleEndian.PutUint64(state[:], seed)
		source := rand.NewChaCha8(state)
		g := &generator{Rand: rand.New(source), source: source, keys: m}
		g.oddness, g.hasOtherKeys = pick(g, 6, 20), g.oneIn(5)
		g.kinds = pick(g, []string{"DNS"}, []string{"IP"}, []string{"email"}, []string{"URI"}, []string{"DNS", "IP"})
		g.extensions = pick(g, nil, []string{keyUsage, usages}, []string{altNames},
			[]string{altNames, nameConstraints}, []string{altNames, nameConstraints},
			[]string{policies, mappings, policyConstraints, inhibitAnyPolicy},
			[]string{pick(g, keyID, authorityKeyID, distributionPoints, distributionPoints, authorityAccess, "1.2.3.4")})
		if g.hasOtherKeys {
			g.extensions = []string{}
		}
		sample := map[string]any{"seed": seed}
		if g.oneIn(10) {
			sample["list"] = judgeList(g.list())
		} else {
			sample["chain"] = g.chain()
		}
		check(json.NewEncoder(out).Encode(sample))
	}
	check(out.Flush())
}

// issuer is what a certificate passes on to those that it signs.
type issuer struct {
	name []byte
	key  string
}

func (g *generator) chain() *judgedChain {
	length := pick(g, 1, 2, 2, 2, 3, 3)
	if slices.Contains(g.extensions, policies) {
		length = pick(g, 3, 4, 4, 5)
	}
	// One certificate is either mutated or has many unusual values.
	unusual, isMutated := pick(g, leaf, g.IntN(length), g.IntN(length)), g.oneIn(2)
	var above *issuer
	var all [][]byte
	for position := length - 1; position >= leaf; position-- {
		key := fmt.Sprint("ed25519-", position)
		if g.hasOtherKeys {
			key = pick(g, key, "rsa-1024", "rsa-2048", "rsa-2048", "p-256", pick(g, "p-224", "p-224", "p-384", "p-521"))
		}
		if g.oddness = 30; position == unusual && !isMutated {
			g.oddness = pick(g, 3, 8)
		}
		var certificate []byte
		certificate, above = g.certificate(above, key, position, position == unusual && isMutated)
		all = slices.Insert(all, 0, certificate)
	}
	presented, trusted := slices.Clone(all[:max(length-1, 1)]), all[length-1:]
	if length == 1 && g.oneIn(2) {
		// A certificate is trusted by itself only if all of its bytes are the same.
		if other := parse(all[0]); other != nil {
			g.mutate(other[0])
			presented[leaf] = other[0].encode()
		}
	}
	if g.oneIn(8) {
		unrelated, _ := g.certificate(above, "", middle, g.oneIn(2))
		presented = append(presented, unrelated)
	}
	others := presented[1:]
	g.Shuffle(len(others), func(a, b int) { others[a], others[b] = others[b], others[a] })
	return judgeChain(presented, trusted, g.keys.proof(above.key))
}

// keyInfo encodes the key with this name. Without a name, it is a key that signs nothing.
func (g *generator) keyInfo(name string) []byte {
	if name != "" {
		return must(x509.MarshalPKIXPublicKey(g.keys.signer(name).Public()))
	}
	modulus := new(big.Int).SetBit(big.NewInt(1), pick(g, 511, 8191, 8192), 1)
	return pick(g, g.keyInfo(pick(g, "p-224", "p-256", "p-384", "p-521")),
		must(x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: modulus, E: pick(g, 1, 3, 1<<31+1)})),
		sequence(sequence(oid("1.2.840.10040.4.1"), sequence(der(23), der(11), der(4))), bits(der(8))),
		sequence(sequence(oid("1.3.101.110")), bits(make([]byte, pick(g, 31, 32)))))
}

func (g *generator) extensionList(ids []string, isCA bool) (all [][]byte) {
	for _, id := range ids {
		if id == altNames && isCA && !g.oneIn(4) {
			continue
		}
		if (id == basic && isCA) || id == policies || (id == altNames && !isCA) || !g.oneIn(3) {
			all = append(all, extension(id, g.oneIn(2*g.oddness), g.extensionValue(id, isCA)))
		}
	}
	g.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	return all
}

// certificate signs itself if by is nil.
func (g *generator) certificate(by *issuer, key string, position int, isMutated bool) ([]byte, *issuer) {
	own := &issuer{distinguished(asn1.TagUTF8String, fmt.Sprint("ca ", position)), key}
	if position == leaf || g.oneIn(g.oddness) {
		own.name = g.distinguishedName()
	}
	if by == nil {
		by = own
	} else if g.oneIn(2 * g.oddness) {
		own.name = by.name
	}
	algorithm, options := g.algorithm(by.key)
	version, begin, end := explicit(0, der(2)), timestamp("200101000000Z"), timestamp("21200101000000Z")
	var uniqueIDs []byte
	if g.extensions == nil {
		version = mostly(g, version, nil, explicit(0, der(0)), explicit(0, der(1)))
		begin, end = mostly(g, begin, g.time()), mostly(g, end, g.time())
		uniqueIDs = mostly(g, nil, implicit(1, "\x00a"), implicit(2, "\x00b"), append(implicit(1, ""), implicit(2, "")...))
	}
	extensions := g.extensionList(append([]string{basic}, g.extensions...), position != leaf)
	signed := parse(sequence(version, der(mostly(g, big.NewInt(1), g.serial())), algorithm, by.name, sequence(begin, end),
		own.name, g.keyInfo(key), uniqueIDs, explicit(3, sequence(extensions...))))[0]
	first := min(len(version), 1)
	algorithmNode, subject := signed.children[first+1], signed.children[first+4]
	if isMutated {
		favourite := signed.children[len(signed.children)-1]
		if g.hasOtherKeys || key == "" {
			favourite = pick(g, algorithmNode, signed.children[first+5])
		} else if g.extensions == nil {
			favourite = pick(g, signed, subject)
		}
		g.mutateSigned(signed, favourite)
	}
	if name := subject.encode(); len(parse(name)) == 1 {
		own.name = name
	}
	return g.sign(signed, algorithmNode, by.key, options, isMutated), own
}

func (g *generator) algorithm(key string) ([]byte, crypto.SignerOpts) {
	s := spec{hash: mostly(g, crypto.SHA256, crypto.SHA1, crypto.SHA384, crypto.SHA512)}
	if key == "rsa-2048" && s.hash != crypto.SHA1 && !g.oneIn(3) {
		s.saltBytes = s.hash.Size()
	}
	return s.algorithm(g.keys.signer(key))
}

// mutateSigned prefers the part on which the sample concentrates.
func (g *generator) mutateSigned(signed, favourite *node) {
	for range pick(g, 1, 1, 1, 2, 3) {
		g.mutate(pick(g, signed, favourite, favourite, favourite))
	}
}

// sign repeats the algorithm as the mutations have left it. It may also mutate what the signature does not cover.
func (g *generator) sign(signed, algorithm *node, key string, options crypto.SignerOpts, isMutated bool) []byte {
	encoded := signed.encode()
	signature := g.keys.sign(key, encoded, options, g.source)
	unused := 0
	if isMutated && g.oneIn(10) {
		// The bits are shifted, which Go undoes.
		shifted := new(big.Int).Lsh(new(big.Int).SetBytes(signature), 1)
		if shifted.BitLen() <= 8*len(signature) {
			signature, unused = shifted.FillBytes(signature), 1
		}
	}
	whole := &node{tag: compound | asn1.TagSequence, children: []*node{
		{content: encoded, header: noHeader},
		algorithm.clone(),
		parse(element(0, asn1.TagBitString, false, []byte{byte(unused)}, signature))[0],
	}}
	file := &node{children: []*node{whole}, header: noHeader}
	if isMutated && g.oneIn(10) {
		g.mutate(file)
	}
	return file.encode()
}

func (g *generator) list() []byte {
	const key = "ed25519-0"
	algorithm, options := g.algorithm(key)
	when := func() []byte { return mostly(g, timestamp("200101000000Z"), g.time()) }
	entries := g.several(0, 3, func() []byte {
		return sequence(der(g.serial()), when(), pick(g, nil, sequence(g.extensionList([]string{reason, "24"}, false)...)))
	})
	version := pick(g, nil, der(1), der(1), mostly(g, der(1), der(0), der(2)))
	signed := parse(sequence(version, algorithm, g.distinguishedName(), when(), mostly(g, when(), nil),
		mostly(g, sequence(entries...), nil),
		pick(g, nil, explicit(0, sequence(g.extensionList([]string{listNumber, authorityKeyID}, false)...)))))[0]
	algorithmNode, isMutated := signed.children[min(len(version), 1)], !g.oneIn(4)
	if isMutated {
		g.mutateSigned(signed, signed)
	}
	return g.sign(signed, algorithmNode, key, options, isMutated)
}

// sign is deterministic: RSA-PSS takes its salt from source, and ECDSA without a source follows RFC 6979.
func (m *matrix) sign(key string, message []byte, options crypto.SignerOpts, source *rand.ChaCha8) []byte {
	if _, isPSS := options.(*rsa.PSSOptions); isPSS {
		return must(crypto.SignMessage(m.signer(key), source, message, options))
	}
	return must(crypto.SignMessage(m.signer(key), nil, message, options))
}

// proof stands for the signature of a handshake.
func (m *matrix) proof(key string) []byte {
	if m.proofs[key] == nil {
		_, options := (&spec{hash: crypto.SHA256}).algorithm(m.signer(key))
		m.proofs[key] = m.sign(key, []byte(provedMessage), options, nil)
	}
	return m.proofs[key]
}
