package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

@SpringBootApplication
public class Invoices {
    public static void main(String[] arguments) {
        SpringApplication.run(Invoices.class, arguments);
    }

    static void write(byte[] body) {
        String order = new String(body);
        System.out.println("attempt " + System.currentTimeMillis() + " " + order);
        if (order.contains("failing")) {
            throw new IllegalStateException("the accounting system is unavailable");
        }
    }
}
