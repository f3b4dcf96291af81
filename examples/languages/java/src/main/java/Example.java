import com.google.protobuf.Any;
import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.rpc.ErrorInfo;
import flotilla.v1.CreateTopicRequest;
import flotilla.v1.Earliest;
import flotilla.v1.ErrorDetail;
import flotilla.v1.FetchGrpc;
import flotilla.v1.FetchRequest;
import flotilla.v1.FetchedRecord;
import flotilla.v1.OffsetSpec;
import flotilla.v1.PlainRecords;
import flotilla.v1.ProduceGrpc;
import flotilla.v1.ProduceRequest;
import flotilla.v1.Record;
import flotilla.v1.TopicAdminGrpc;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.util.concurrent.TimeUnit;

/**
 * Publishes a record to Flotilla, reads it, and handles an error.
 *
 * <p>In examples/languages/java: {@code mvn compile exec:java -Dexec.args=127.0.0.1:7400}
 */
public class Example {
    private static final String TOPIC = "example-java";

    public static void main(String[] arguments) throws InvalidProtocolBufferException {
        String address = arguments.length > 0 ? arguments[0] : "127.0.0.1:7400";
        ManagedChannel node =
                Grpc.newChannelBuilder(address, InsecureChannelCredentials.create()).build();
        try {
            createTopic(node);

            // Records with the same key are stored in order in the same partition. With a message id, a record can be
            // sent again without duplicates.
            Record record = Record.newBuilder()
                    .setKey(ByteString.copyFromUtf8("customer-4"))
                    .setValue(ByteString.copyFromUtf8("two anchors"))
                    .setMessageId("order-17")
                    .build();
            ProduceRequest request = ProduceRequest.newBuilder()
                    .setTopic(TOPIC)
                    .setRecords(PlainRecords.newBuilder().addRecords(record))
                    .build();
            int partition = ProduceGrpc.newBlockingStub(node)
                    .withDeadlineAfter(30, TimeUnit.SECONDS)
                    .produce(request)
                    .getPartition();

            read(node, TOPIC, partition);
            try {
                read(node, "no-such-topic", 0);
            } catch (StatusRuntimeException error) {
                explain(error);
            }
        } finally {
            node.shutdownNow();
        }
    }

    private static void createTopic(ManagedChannel node) {
        try {
            TopicAdminGrpc.newBlockingStub(node)
                    .withDeadlineAfter(30, TimeUnit.SECONDS)
                    .createTopic(CreateTopicRequest.newBuilder().setName(TOPIC).build());
        } catch (StatusRuntimeException error) {
            if (error.getStatus().getCode() != Status.Code.ALREADY_EXISTS) {
                throw error;
            }
        }
    }

    /** Prints the records of a partition. */
    private static void read(ManagedChannel node, String topic, int partition) {
        FetchRequest request = FetchRequest.newBuilder()
                .setTopic(topic)
                .setPartition(partition)
                .setStart(OffsetSpec.newBuilder().setEarliest(Earliest.getDefaultInstance()))
                .setPlainRecords(true)
                .build();
        FetchGrpc.newBlockingStub(node)
                .withDeadlineAfter(30, TimeUnit.SECONDS)
                .fetch(request)
                .forEachRemaining(answer -> {
                    for (FetchedRecord record : answer.getRecordsList()) {
                        System.out.printf("%d %s: %s%n", record.getOffset(),
                                record.getKey().toStringUtf8(), record.getValue().toStringUtf8());
                    }
                });
    }

    /** Prints the code of an error, whose meaning never changes, and whether the request can be repeated. */
    private static void explain(StatusRuntimeException error) throws InvalidProtocolBufferException {
        Status failed = error.getStatus();
        for (Any any : StatusProto.fromThrowable(error).getDetailsList()) {
            if (any.is(ErrorInfo.class)) {
                String reason = any.unpack(ErrorInfo.class).getReason();
                System.out.printf("%s, %s: %s%n", failed.getCode(), reason, failed.getDescription());
            } else if (any.is(ErrorDetail.class)) {
                ErrorDetail detail = any.unpack(ErrorDetail.class);
                System.out.printf("definite: %b, retryable: %b%n",
                        detail.getDefinite(), detail.getRetryable());
            }
        }
    }
}
