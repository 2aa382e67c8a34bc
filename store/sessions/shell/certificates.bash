# Helpers that create certificates, as NAME.crt and NAME.key in the current directory.

new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)

# Usage: authority NAME
authority() {
    openssl req -x509 "${new_key[@]}" -subj "/CN=$1" -keyout "$1.key" -out "$1.crt" 2>>openssl.log
    touch "$1.index"
}

# Usage: as_authority NAME ARGUMENT_OF_OPENSSL_CA...
as_authority() { CA=$1 openssl ca -batch -config "$FILES/openssl.cnf" "${@:2}" 2>>openssl.log; }

# Issues NAME.crt and NAME.key. The certificate's common name is NAME, unless the variable SUBJECT is set.
# Usage: certificate AUTHORITY NAME [ALTERNATIVE_NAMES [ARGUMENT_OF_OPENSSL_CA...]]
certificate() {
    openssl req "${new_key[@]}" -subj "${SUBJECT:-/CN=$2}" -keyout "$2.key" -out "$2.csr" \
        -addext "subjectAltName=${3:-IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3}" \
        -addext extendedKeyUsage=serverAuth,clientAuth 2>>openssl.log &&
        as_authority "$1" -in "$2.csr" -out "$2.crt" "${@:4}"
}
