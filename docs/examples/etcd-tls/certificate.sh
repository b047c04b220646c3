# usage: certificate.sh RUN HOST ADDRESS
# Writes key.pem and cert.pem for a node. The first node also creates the authority, RUN/ca.pem.
set -e
new_key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"

if [ ! -e "$1/ca.pem" ]; then
    openssl req -x509 $new_key -subj /CN=authority -keyout "$1/ca-key.pem" -out "$1/ca.pem"
fi

echo "subjectAltName = DNS:$2, IP:$3" >names.cnf
openssl req $new_key -subj "/CN=$2" -keyout key.pem -out request.pem
openssl x509 -req -in request.pem -extfile names.cnf -CA "$1/ca.pem" -CAkey "$1/ca-key.pem" -CAcreateserial -out cert.pem
