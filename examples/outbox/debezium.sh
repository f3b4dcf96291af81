# Replaces functions of ../services.sh: Kafka Connect with Debezium captures the changes, and has the port 8083.

need_programs java mvn
jars=${XDG_CACHE_HOME:-$HOME/.cache}/flotilla/kafka-connect
connect_port=${CONNECT_PORT:-8083}
node_options=(--set listen.connect=off)

start_connect() {
    mvn --quiet --batch-mode --file kafka-connect/pom.xml dependency:copy-dependencies -DoutputDirectory="$jars" >&2
    {
        echo "bootstrap.servers=$kafka_brokers"
        echo "listeners=http://127.0.0.1:$connect_port"
        cat kafka-connect/worker.properties
    } >"$directory/worker.properties"
    java -Xmx1g -classpath "$jars/*" org.apache.kafka.connect.cli.ConnectDistributed "$directory/worker.properties" \
        >"$directory/connect.log" 2>&1 &
    pids[connect]=$!
    disown
    wait_until 180 "Kafka Connect answers" curl --silent --fail --output /dev/null "http://127.0.0.1:$connect_port/health"
}
find_capturing_node() { node=1; } # no node captures, and all have records of Kafka Connect
