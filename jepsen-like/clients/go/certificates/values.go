package main

import (
	"encoding/asn1"
	"math/big"
	"strings"
)

// The values come from small sets, so that the names and policies of a chain often meet its constraints.

// mostly returns usual, and sometimes one of the others.
func mostly[T any](g *generator, usual T, others ...T) T {
	if g.oneIn(g.oddness) {
		return pick(g, others...)
	}
	return usual
}

func (g *generator) several(least, most int, one func() []byte) (all [][]byte) {
	for range least + g.IntN(most-least+1) {
		all = append(all, one())
	}
	return all
}

func (g *generator) serial() *big.Int {
	return mostly(g, big.NewInt(pick[int64](g, 1, 127, 128, 256)), big.NewInt(0), big.NewInt(-1), big.NewInt(-128),
		big.NewInt(-256), new(big.Int).Lsh(big.NewInt(1), 200))
}

func (g *generator) time() []byte {
	tag, year := asn1.TagUTCTime, pick(g, "00", "29", "30", "49", "50", "68", "69")
	if g.oneIn(2) {
		tag, year = asn1.TagGeneralizedTime, pick(g, "0000", "1969", "2028", "2030", "2100", "9999")
	}
	return element(0, tag, false, []byte(year+mostly(g, "0101", "0229", "0230", "0431", "1231", "1301", "0100")+
		mostly(g, "000000", "000001", "235959", "235960", "240000", "0000", "00", "000000.5", "000000.0")+
		mostly(g, "Z", "", "z", "+0000", "-0000", "+0100", "-0130", "+2400", "-2459", "+2500", "+0060", "+01")))
}

func (g *generator) attribute() []byte {
	value := element(0, pick(g, asn1.TagUTF8String, asn1.TagPrintableString), false, []byte(pick(g, "root", "alice")))
	odd := element(0, pick(g, 12, 18, 19, 20, 22, 26, 28, 30), false,
		[]byte(pick(g, "", "1 2", "a*&", "a_", "ü", "\xfc", "root\x00", "\x00a\x00\x00", "\xd8\x00\xdc\x00", "\xfd\xd0")))
	return sequence(oid(pick(g, "2.5.4.3", "2.5.4.3", "2.5.4.10")), mostly(g, value, odd))
}

func (g *generator) distinguishedName() []byte {
	return sequence(g.several(mostly(g, 1, 0), 3, func() []byte {
		return element(0, asn1.TagSet, true, g.several(mostly(g, 1, 0), 2, g.attribute)...)
	})...)
}

func (g *generator) domain() string {
	return mostly(g, pick(g, host, host, "etcd.example", "b.etcd.example", "*.etcd.example", "A.ETCD.example", "other"),
		"", ".", "*", "*a.etcd.example", "a-etcd.example", host+".", "."+host, "a..example", "a b", "ü.example", "10.0.0.1")
}

func (g *generator) email() string {
	return mostly(g, "u", "U", "", `"u"`, `\u`, `"\u"`, `""`, `"u@"`, `"u`, `"u"v`, "u.", "u..v", `u\.`, `u\ v`, "u(", "u@v",
		"\"\t\"", "\"\\\t\"", "\"\\\n\"") + mostly(g, "@", "") + g.domain()
}

func (g *generator) uri() string {
	odd := pick(g, "[::1]", "[::1", "[::1]x", "[10.0.0.1]", "[::ffff:10.0.0.1]", "[fe80::1%25a]", "[fe80::1%25]", "[::1%a]",
		"[::1%25%41]", "[::1%25%20]", "[::1%25%2e%2e]", "[::1%25a]]", "[1:2:3:4:5:6:7::]", "[00001::]", "["+host+"]", "a[b",
		"a]."+host, "a%25."+host, "%61.etcd.example", "%c3%bc."+host, "a<b."+host, "a|b."+host, "010.0.0.1")
	return mostly(g, pick(g, "https:", "spiffe:", "spiffe:"), "", ":", "HTTP:", "1a:", "a_b:", "a+1:") + mostly(g, "//", "", "/", "///") +
		mostly(g, "", "u@", "u:p@", "u@v@", "a b@", "%4@", "%41@", "[@") + mostly(g, g.domain(), odd) +
		mostly(g, pick(g, "", "", "", ":1", ":", ":1:2"), ":x", ":1,b:2") +
		mostly(g, "", "/a", "/%zz", "/%+1", "/a b", "/a:b", "/\n", "?%zz", "?@b", "#%zz", "#@b", "#\n", "?a#%", "#a?%")
}

func (g *generator) address() string {
	return pick(g, "10.0.0.1", "10.0.0.9", "10.128.0.0", "9.0.0.0", "0.0.0.0", "::", "::1", "fd00::1", "::ffff:10.0.0.1", "::fffe:0:0")
}

func (g *generator) kind() string {
	return mostly(g, pick(g, g.kinds...), "DNS", "IP", "email", "URI", "dirName")
}

func (g *generator) alternativeName() []byte {
	kind := g.kind()
	value := map[string]func() string{"DNS": g.domain, "IP": g.address, "email": g.email, "URI": g.uri, "dirName": g.domain}
	return general(kind + ":" + value[kind]())[0]
}

func (g *generator) subtree() []byte {
	kind, value := g.kind(), mostly(g, pick(g, "example", ".etcd.example", "etcd.example", host), g.domain())
	if kind == "IP" {
		if value = g.address(); strings.Contains(value, ":") {
			value += pick(g, "/0", "/8", "/95", "/104", "/128")
		} else {
			value += pick(g, "/0", "/8", "/9", "/32")
		}
	} else if kind == "email" && g.oneIn(2) {
		value = g.email()
	}
	return sequence(general(kind + ":" + value)[0], mostly(g, nil, implicit(0, "\x01")))
}

func (g *generator) nameConstraints() []byte {
	permitted, excluded := explicit(0, g.several(1, 4, g.subtree)...), explicit(1, g.several(1, 2, g.subtree)...)
	return pick(g, sequence(permitted), sequence(excluded), sequence(permitted, excluded))
}

func (g *generator) policy() []byte {
	return oid(mostly(g, pick(g, "1.2.3", "1.2.3", "1.2.4", "1.2.4", anyPolicy), "1.2.3.4294967296"))
}

func (g *generator) policies() []byte {
	var all [][]byte
	for _, id := range [][]byte{mostly(g, g.policy(), nil), pick(g, nil, nil, oid("1.2.5"))} {
		if id != nil {
			all = append(all, sequence(id, mostly(g, nil, sequence(sequence(oid("1.3.6.1.5.5.7.2.1"), der("a"))))))
		}
	}
	if len(all) > 0 && g.oneIn(g.oddness) {
		all = append(all, sequence(g.policy()))
	}
	return sequence(all...)
}

// extensionValue returns the value of an extension of a certificate or a revocation list.
func (g *generator) extensionValue(id string, isCA bool) []byte {
	limit := func(tag int) []byte {
		return pick(g, nil, implicit(tag, mostly(g, pick(g, "\x00", "\x01", "\x02"), "\xff")))
	}
	location := func() []byte { return general(pick(g, "URI:http://a", "URI:http://a", "DNS:a", "dirName:a"))[0] }
	switch id {
	case basic:
		flag := der(isCA)
		return sequence(mostly(g, flag, nil, der(!isCA)), mostly(g, pick(g, nil, der(2)), der(0), der(1), der(1<<40)))
	case keyUsage:
		return mostly(g, der(asn1.BitString{Bytes: []byte{0x86}, BitLength: 7}),
			bits(nil), bits([]byte{0x80}), bits([]byte{0, 0x80}), bits([]byte{0, 0x40}), bits([]byte{0x80, 0, 4}))
	case usages:
		return sequence(g.several(mostly(g, 2, 0), 3, func() []byte {
			return oid(mostly(g, pick(g, serverAuth, clientAuth), "2.5.29.37.0", "1.3.6.1.4.1.311.10.3.3", "1.2.3"))
		})...)
	case altNames:
		return sequence(g.several(mostly(g, 1, 0), 2, g.alternativeName)...)
	case nameConstraints:
		return g.nameConstraints()
	case policies:
		return g.policies()
	case mappings:
		return sequence(g.several(1, 2, func() []byte { return sequence(g.policy(), g.policy()) })...)
	case policyConstraints:
		return sequence(limit(0), limit(1))
	case inhibitAnyPolicy, listNumber:
		return der(mostly(g, g.IntN(2), -1, 1<<40))
	case keyID:
		return der([]byte("id"))
	case authorityKeyID:
		return sequence(mostly(g, implicit(0, "id"), nil), pick(g, nil, explicit(1, location())))
	case distributionPoints:
		return sequence(g.several(1, 2, func() []byte {
			return sequence(mostly(g, explicit(0, explicit(0, g.several(1, 2, location)...)), nil, explicit(0, explicit(1))))
		})...)
	case authorityAccess:
		return sequence(g.several(1, 2, func() []byte { return sequence(oid("1.3.6.1.5.5.7.48.1"), location()) })...)
	case reason:
		return der(asn1.Enumerated(1))
	}
	return asn1.NullBytes
}
