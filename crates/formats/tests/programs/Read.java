import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.PropertyResourceBundle;
import java.util.StringJoiner;

/** Reads one base64-encoded properties file per line, and prints each as a line of JSON, or null if it is invalid. */
class Read {
    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            try {
                var properties = new PropertyResourceBundle(new ByteArrayInputStream(Base64.getDecoder().decode(line)));
                var json = new StringJoiner(",", "{", "}");
                for (String key : properties.keySet()) {
                    json.add(quote(key) + ":" + quote(properties.getString(key)));
                }
                System.out.println(json);
            } catch (IllegalArgumentException invalid) {
                System.out.println("null");
            }
        }
    }

    static String quote(String text) {
        var json = new StringBuilder("\"");
        text.chars().forEach(unit -> json.append("\\u").append(Integer.toHexString(0x10000 | unit).substring(1)));
        return json.append('"').toString();
    }
}
