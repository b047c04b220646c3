# usage: request.sh RUN HOST PATH JSON
exec curl --silent --show-error --fail --noproxy '*' --max-time 10 --cacert "$1/ca.pem" "https://$2:2379/v3/$3" --data "$4"
