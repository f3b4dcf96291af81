import java.io.File;
import org.apache.avro.compiler.specific.SpecificCompiler;

/** Writes the classes for the Avro schemas into the directory `generated`. */
public class GenerateAvro {
    public static void main(String[] arguments) throws Exception {
        SpecificCompiler.compileSchema(new File[] {new File("./item.avsc"), new File("./order.avsc")}, new File("generated"));
    }
}
