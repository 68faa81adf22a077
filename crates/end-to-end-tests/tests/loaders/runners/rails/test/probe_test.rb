ENV["RAILS_ENV"] ||= "test"
require_relative "../config/application"

class ProbeTest < ActiveSupport::TestCase
  test "records its variables" do
    File.write("seen", "#{ENV["T_DB"]} #{ENV["T_KEY"]}")
  end
end
